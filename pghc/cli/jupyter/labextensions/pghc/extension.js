// What the lessons need of JupyterLab, where it has no setting. There is no build step.

(() => {
  const START_PAGE = /(^|\/)README(\.[^/]+)?\.md$/;
  const RUN_AND_ADVANCE = "notebook:run-cell-and-select-next";
  /** Pixels in view around a result: for the end of its code, and for one line of what follows. */
  const CONTEXT = 45;
  /** The browser's own rule: while a cell grows, the top of the window stays, or the editor in which somebody types. */
  const NATURAL_ANCHOR = ".jp-Notebook .jp-WindowedPanel-outer .jp-Cell { overflow-anchor: auto; }";
  /** A save without a reply holds up the later ones for this long. */
  const SAVE_TIMEOUT_MS = 30_000;

  /** Scroll as little as possible to show the whole output. Of a tall one, show the start. */
  function reveal(output) {
    const scroller = output.closest(".jp-WindowedPanel-outer");
    const result = output.getBoundingClientRect();
    if (!scroller || !result.height) return;
    const view = scroller.getBoundingClientRect();
    const hiddenBelow = Math.max(result.bottom + CONTEXT - view.bottom, 0);
    const roomAbove = result.top - view.top - CONTEXT;
    scroller.scrollBy(0, Math.min(hiddenBelow, roomAbove));
  }

  /** After Shift+Enter, JupyterLab holds the next cell still. So a figure would grow upwards, out of the window. */
  function keepResultsInView(app) {
    document.head.append(Object.assign(document.createElement("style"), { textContent: NATURAL_ANCHOR }));
    const following = new ResizeObserver(([{ target }]) => reveal(target));
    app.commands.commandExecuted.connect((_, { id }) => {
      if (id !== RUN_AND_ADVANCE) return;
      following.disconnect();
      const notebook = app.shell.currentWidget?.content;
      const output = notebook?.widgets?.[notebook.activeCellIndex - 1]?.outputArea;
      if (output) following.observe(output.node);
    });
    addEventListener("toggle", ({ target }) => target.open && reveal(target), { capture: true }); // a fold
    // A student who types, scrolls or clicks has turned to something else
    const letGo = ({ key }) => key === "Shift" || following.disconnect();
    for (const type of ["keydown", "wheel", "pointerdown"]) {
      addEventListener(type, letGo, { capture: true, passive: true });
    }
  }

  /** The server adds the student's progress when it reads the start page, so read it again when its tab is chosen. */
  function refreshStartPage(app) {
    app.shell.currentChanged?.connect((_, { newValue }) => {
      const file = newValue?.context;
      if (file?.isReady && START_PAGE.test(file.path) && !file.model.dirty) file.revert();
    });
  }

  /** JupyterLab calls a file saved even if it was changed or renamed during the save. That work would be lost. */
  function saveLateChanges(file) {
    const save = file.save.bind(file);
    let changes = 0;
    for (const signal of [file.model.contentChanged, file.pathChanged]) signal.connect(() => changes++);
    file.save = async () => {
      const changesBefore = changes;
      await save();
      if (changes !== changesBefore) file.model.dirty = true;
      changes++; // this write may have replaced that of a save which is still running
    };
  }

  /**
   * JupyterLab lets an autosave overlap with Ctrl+S or with the next autosave. Then the older text may be written last,
   * or one save takes the other's write for that of another program and asks "File Changed".
   */
  function saveOneAtATime(file) {
    const save = file.save.bind(file);
    let running = null;
    file.save = async () => {
      const hasWaited = running !== null;
      while (running) await running; // if that save fails or is cancelled, so is this one, without a second dialog
      if (hasWaited && (file.isDisposed || !file.model.dirty)) return;

      const saving = save();
      const timeOut = new Promise((resolve) => setTimeout(resolve, SAVE_TIMEOUT_MS));
      running = Promise.race([saving, timeOut]).finally(() => {
        running = null;
      });
      await Promise.all([saving, running]);
    };
  }

  function saveReliably(app) {
    const createNew = (_widget, file) => {
      saveLateChanges(file);
      saveOneAtATime(file);
    };
    for (const kind of ["Notebook", "Editor"]) app.docRegistry.addWidgetExtension(kind, { createNew });
  }

  // JupyterLab loads an extension through these two functions (Module Federation)
  const plugins = [
    { id: "pghc:results", autoStart: true, activate: keepResultsInView },
    { id: "pghc:progress", autoStart: true, activate: refreshStartPage },
    { id: "pghc:saving", autoStart: true, activate: saveReliably },
  ];
  window._JUPYTERLAB ??= {};
  window._JUPYTERLAB.pghc = { init: () => {}, get: async () => () => plugins };
})();
