// What the lessons need of JupyterLab, where it has no setting. There is no build step.
// tests/browser/test_faults_of_jupyterlab.py shows the main faults that this works around, and fails once one is gone.

(() => {
  const START_PAGE = /(^|\/)README(\.[^/]+)?\.md$/;
  const RUN_AND_ADVANCE = "notebook:run-cell-and-select-next";
  /** Pixels in view around a result: for the end of its code, and for one line of what follows. */
  const CONTEXT = 45;
  /** The browser's own rule: while a cell grows, the top of the window stays, or the editor in which somebody types. */
  const NATURAL_ANCHOR = ".jp-Notebook .jp-WindowedPanel-outer .jp-Cell { overflow-anchor: auto; }";
  /** JupyterLab breaks a long line of output at any letter. */
  const WHOLE_WORDS = ".jp-Notebook .jp-OutputArea-output pre { word-break: normal; }";
  const INSERT_CELL = ["notebook:insert-cell-above", "notebook:insert-cell-below"];
  /** A save without a reply holds up the later ones for this long. */
  const SAVE_TIMEOUT_MS = 30_000;
  const RECONNECT_MS = 3000;
  /** A cell waits this long for a kernel that starts. */
  const KERNEL_TIMEOUT_MS = 300_000;
  /** Python's words, and those of `pghc.course.cells.home_module`. */
  const MISSING_NAME = /['`](\w+)['`](, which)? is not defined/;
  /** As in `pghc.lab.notebook.short_errors`. */
  const STOPPED = "KeyboardInterrupt: the cell was stopped";
  /** In Python code: a long string, a comment, or a definition with its body. Then, the parts that bind a name. */
  const NOT_GLOBAL = /""".*?"""|#[^\n]*|^((?:def|class) \w+)[^\n]*(\n+[ \t)][^\n]*)*/gms;
  const BINDING = /^ *(def|class) \w+|\bimport .*|\bas \w+|^ *for .* in (?=.*:)|^[\w ,()[\]]+ = |^\w+=/gm;
  /** As in `pghc.course.copies.lesson_files`. */
  const NO_ANSWER = "YOUR ANSWER HERE";
  /** In the metadata of an output, as in `pghc.lab.notebook.progress_line` and `pghc.course.copies.progress`. */
  const VANISHES = "pghc_progress";
  const WAS_GREEN = "pghc_was_green";

  /** JupyterLab's own modules. */
  const lab = {};

  // What the student sees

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
    document.head.append(Object.assign(document.createElement("style"), { textContent: NATURAL_ANCHOR + WHOLE_WORDS }));
    const following = new ResizeObserver(([{ target }]) => reveal(target));
    let notebook = null;
    app.commands.commandExecuted.connect((_, { id }) => {
      if (id !== RUN_AND_ADVANCE) return;
      following.disconnect();
      notebook = app.shell.currentWidget?.content;
      const output = notebook?.widgets?.[notebook.activeCellIndex - 1]?.outputArea;
      if (output) following.observe(output.node);
    });
    addEventListener("toggle", ({ target }) => target.open && reveal(target), { capture: true }); // a fold
    // A student who types, scrolls or clicks has turned to something else. One who visits another tab comes back
    const letGo = ({ key, target }) => {
      const isVisit = !notebook?.isVisible || target.closest?.(".lm-TabBar");
      if (key !== "Shift" && !isVisit) following.disconnect();
    };
    for (const type of ["keydown", "wheel", "pointerdown"]) {
      addEventListener(type, letGo, { capture: true, passive: true });
    }
  }

  /** The server adds the progress of the saved files when it reads the start page, so read that page again. */
  function refreshStartPage(app) {
    const isStartPage = (tab) => START_PAGE.test(tab?.context?.path) && !tab.content.editor;
    async function readAgain() {
      const tabs = [...app.shell.widgets("main")];
      for (const { context, isVisible } of tabs.filter(isStartPage)) {
        // The reply would replace what the student has typed meanwhile
        const isEdited = context.model.dirty || tabs.some((tab) => tab.context === context && tab.content.editor);
        if (isVisible && context.isReady && !isEdited) await context.revert();
      }
    }
    let reading = Promise.resolve(); // one at a time, or an older reply could come last
    const refresh = () => {
      reading = reading.then(readAgain).catch(console.error);
    };
    app.serviceManager.contents.fileChanged.connect(refresh);
    app.shell.currentChanged?.connect((_, { newValue }) => {
      if (!isStartPage(newValue)) return;
      saveAll();
      refresh();
    });
  }

  /** A double click shows the editor of a text cell, but JupyterLab would still take each letter as a shortcut. */
  function editOnDoubleClick(app) {
    addEventListener("dblclick", (event) => {
      const notebook = app.shell.currentWidget?.content;
      const cell = notebook?.activeCell;
      if (cell?.rendered !== false || !event.composedPath().includes(cell.node)) return;
      notebook.mode = "edit";
      if (cell.model.sharedModel.getSource() !== NO_ANSWER) return;
      cell.editor.setSelection({ start: { line: 0, column: 0 }, end: { line: 0, column: NO_ANSWER.length } });
    });
  }

  /** The same holds for a cell that a click has added. The shortcuts A and B keep their meaning. */
  function editNewCell(app) {
    app.commands.commandExecuted.connect((_, { id }) => {
      if (INSERT_CELL.includes(id) && !(window.event instanceof KeyboardEvent)) edit();
    });
    addEventListener("click", ({ target }) => target.matches?.(".jp-Notebook-footer") && edit());
    function edit() {
      const notebook = app.shell.currentWidget?.content;
      if (notebook?.activeCell) notebook.mode = "edit";
    }
  }

  /** A dialog that opens by itself takes the focus amid typing, and the next Space or Enter would press its button. */
  function ignoreTypingInDialogs() {
    const unasked = new WeakSet();
    lab.apputils.Dialog.tracker.widgetAdded.connect((_, dialog) => {
      if (!(window.event instanceof UIEvent)) unasked.add(dialog.node); // no click or key is being handled
    });
    const ignore = (event) => {
      const { key, target, ctrlKey, shiftKey } = event;
      if (!unasked.has(target.closest?.(".jp-Dialog")) || target.type === "text") return;
      if (![" ", "Enter"].includes(key) || (ctrlKey && shiftKey)) return; // so it can be answered without a mouse
      event.preventDefault();
      event.stopPropagation();
    };
    for (const type of ["keydown", "keyup"]) addEventListener(type, ignore, { capture: true });
  }

  // Running

  /** By a notebook's session, the turn of the cell that was started last. */
  const turns = new WeakMap();
  /** By a cell's model, its newest run that has not ended. */
  const runs = new WeakMap();

  async function waitForKernel(session, turnBefore) {
    const deadline = Date.now() + KERNEL_TIMEOUT_MS;
    await turnBefore;
    if (session.session?.kernel?.connectionStatus !== "connected") {
      await session.sessionManager.refreshRunning().catch(console.error); // forget a kernel of an earlier lab
    }
    while (["initializing", "restarting"].includes(session.kernelDisplayStatus) && Date.now() < deadline) {
      await new Promise((resolve) => setTimeout(resolve, 100));
    }
  }

  const textOf = (output) => [output.evalue ?? output.data?.["text/plain"] ?? ""].flat().join("");
  const isGreen = (output) => textOf(output).startsWith("GREEN: ") || output.metadata?.[WAS_GREEN];
  const isInterrupt = (output) => output.ename === "KeyboardInterrupt";

  function globalNames(cell) {
    const bindings = cell.sharedModel.getSource().replace(NOT_GLOBAL, "$1").match(BINDING) ?? [];
    return bindings.join().split(/\W/);
  }

  /** Whether the cell has missed a name that a cell above it defines. */
  function lacksCellsAbove(cell, notebook) {
    const name = MISSING_NAME.exec(cell.outputs.toJSON().map(textOf).join())?.[1];
    if (!name) return false;
    const cells = [...notebook.cells];
    const above = cells.slice(0, cells.indexOf(cell));
    return above.some((other) => other.type === "code" && globalNames(other).includes(name));
  }

  function addNote(cell, text, metadata = {}) {
    cell.outputs.add({ output_type: "display_data", data: { "text/plain": text }, metadata });
  }

  /** `pghc.lab.notebook.short_errors` shortens an interrupt, but only once a cell has imported the lab. */
  function shortenEarlyInterrupt(cell) {
    for (const [index, output] of cell.outputs.toJSON().entries()) {
      if (!isInterrupt(output) || output.traceback[0]?.startsWith(STOPPED)) continue;
      const line = `${STOPPED}. If it was importing a package, which may be broken now, restart the kernel.`;
      cell.outputs.set(index, { ...output, traceback: [line] });
    }
  }

  /** Say what to do about a missing name. A check that could not judge the answer still counts as it did before. */
  function explainRun(cell, notebook, wasGreen) {
    const isCutShort = !cell.executionCount; // by a restart, or by an error in a cell before it
    if (isCutShort) cell.outputs.fromJSON(cell.outputs.toJSON().filter((output) => !output.metadata?.[VANISHES]));
    const isEarly = lacksCellsAbove(cell, notebook);
    if (isEarly) {
      const remedy = "Click this cell, choose Run > Run All Above Selected Cell, and then run it again.";
      addNote(cell, `This cell needs cells above it, which have not run since the kernel started.\n${remedy}`);
    }
    if (wasGreen && (isEarly || isCutShort || cell.outputs.toJSON().some(isInterrupt))) {
      addNote(cell, "Your answer was not judged. Last time, it passed.", { [WAS_GREEN]: true });
    }
  }

  /** JupyterLab's `runCell` would skip a cell without a word while the kernel starts. */
  async function runCell(options) {
    const { notebook, sessionContext: session } = options;
    const cell = options.cell.model;
    const hasCode = cell.type === "code" && cell.sharedModel.getSource().trim();
    if (!hasCode || !session || session.pendingInput || session.isTerminating) return lab.notebook.runCell(options);

    const run = { wasGreen: runs.get(cell)?.wasGreen || cell.outputs.toJSON().some(isGreen) };
    runs.set(cell, run);
    cell.executionState = "running";
    turns.set(session, waitForKernel(session, turns.get(session)));
    await turns.get(session);
    if (cell.isDisposed) return false;
    try {
      return await lab.notebook.runCell(options);
    } finally {
      if (runs.get(cell) === run && !cell.isDisposed) {
        runs.delete(cell);
        shortenEarlyInterrupt(cell);
        explainRun(cell, notebook, run.wasGreen);
      }
    }
  }

  // Saving

  /** Each file that is open for writing. ``savedText``: what the student had typed at its last save. */
  const files = new Map();
  /** Tells the server which files are unsaved. */
  let reportUnsaved = () => {};
  /** Whether the browser's tab was about to close, and has had unsaved files since. */
  let isLeaving = false;
  let isConnected = false;
  /** The ids of the server's warnings that the student sees. */
  const warnings = [];

  /** Without the outputs, which a running cell may change all the time. */
  function typedText({ model }) {
    return model.cells
      ? JSON.stringify([...model.cells].map((cell) => cell.sharedModel.getSource()))
      : model.toString();
  }

  function saveAll() {
    for (const [file, state] of files) {
      if (!file.model.dirty || !file.contentsModel?.writable) continue;
      state.savedText = null; // this save is also for the outputs
      file.save().catch(console.error); // JupyterLab shows the reason
    }
  }

  /** JupyterLab calls a file saved even if it was renamed or overwritten during the save. That work would be lost. */
  function saveLateChanges(file) {
    const save = file.save.bind(file);
    let changes = 0;
    file.pathChanged.connect(() => changes++);
    file.save = async () => {
      const changesBefore = changes;
      const text = typedText(file);
      await save();
      if (file.isDisposed) return;
      if (changes !== changesBefore) file.model.dirty = true;
      files.get(file).savedText = text;
      reportUnsaved();
      changes++; // this write may have replaced that of a save which is still running
    };
  }

  /**
   * JupyterLab lets an autosave overlap with Ctrl+S or with the next autosave. Then the older text may be written last,
   * or one save takes the other's write for that of another program and asks "File Changed".
   */
  function saveOneAtATime(app, file) {
    const save = file.save.bind(file);
    const state = files.get(file);
    file.save = async () => {
      const hasWaited = state.running !== null;
      // If that save fails or is cancelled, so is this one, without a second dialog
      while (state.running) await state.running;
      if (hasWaited && (file.isDisposed || !file.model.dirty)) return;

      const saving = state.hasMissedReply ? recogniseOwnSave(app, file).then(save) : save();
      const timeOut = new Promise((resolve) => setTimeout(resolve, SAVE_TIMEOUT_MS, "late"));
      let isAnswered = false;
      state.running = Promise.race([saving, timeOut])
        .then((result) => {
          isAnswered = result !== "late";
        })
        .finally(() => {
          state.hasMissedReply ||= !isAnswered;
          state.running = null;
        });
      await Promise.all([saving, state.running]);
    };
  }

  /** If the reply to a save is late or lost, JupyterLab takes the tab's own write for that of another program. */
  async function recogniseOwnSave(app, file) {
    const request = app.serviceManager.contents.get(file.path, { content: false, hash: true });
    const saved = await request.catch(() => null); // the save will say what is wrong
    if (!files.has(file) || saved?.pghc_tab !== files.get(file).id || saved.hash === knownHash(file)) return;
    file._contentsModel = { ...file._contentsModel, hash: saved.hash, last_modified: saved.last_modified };
  }

  /** No autosave follows the last save of a tab or of the lab, so repeat that one while the student types. */
  function saveToTheEnd(file) {
    const save = file.save.bind(file);
    const state = files.get(file);
    file.save = async () => {
      do await save();
      while (state.isClosing && isUnsaved(file));
    };
  }

  function isUnsaved(file) {
    return !file.isDisposed && file.model.dirty && files.get(file).savedText !== typedText(file);
  }

  function saveReliably(app) {
    const createNew = (tab, file) => {
      if (!files.has(file)) {
        const state = { id: String(Math.random()), savedText: null, running: null, isClosing: false };
        files.set(file, state);
        file.fileChanged.connect((_, { hash }) => {
          state.hash = hash ?? state.hash;
        });
        file.disposed.connect(() => files.delete(file) && reportUnsaved());
        for (const signal of [file.model.contentChanged, file.model.stateChanged]) {
          signal.connect(() => file.model.dirty && reportUnsaved()); // only `saveLateChanges` knows when it is saved
        }
        saveLateChanges(file);
        saveOneAtATime(app, file);
        saveToTheEnd(file);
      }
      const noteClosing = (_, { type }) => {
        if (type === "close-request" && files.has(file)) files.get(file).isClosing = true;
        return true;
      };
      // The newest hook runs first, and JupyterLab's own one, which it is about to add, lets no close pass
      queueMicrotask(() => lab.messaging.MessageLoop.installMessageHook(tab, noteClosing));
    };
    for (const kind of ["Notebook", "Editor"]) app.docRegistry.addWidgetExtension(kind, { createNew });
    addEventListener("beforeunload", () => {
      isLeaving = true;
      reportUnsaved();
      saveAll(); // JupyterLab lets the browser ask, and this ends only if the student stays
    });
  }

  /** After a slow save, JupyterLab waits ten times as long for the next. That suits outputs, but not typed text. */
  function saveTypingOnTime(_app, documents) {
    let lastTime = Date.now();
    setInterval(() => {
      if (!documents.autosave || !isConnected || Date.now() < lastTime + 1000 * documents.autosaveInterval) return;
      lastTime = Date.now();
      for (const [file, { running }] of files) {
        if (!running && file.contentsModel?.writable && isUnsaved(file)) file.save().catch(console.error);
      }
    }, 500); // the settings arrive later, and may change
  }

  /** The version that this tab has read or written last. After a renaming, JupyterLab has forgotten it. */
  const knownHash = (file) => file.contentsModel?.hash ?? files.get(file).hash;

  /** For `pghc.course.jupyter.saving`, which keeps each version that this tab has not seen. */
  const versionOf = (file) => ({ pghc_tab: files.get(file).id, pghc_based_on: knownHash(file) });

  function nameVersionInSaves({ serviceManager: { contents } }) {
    const save = contents.save.bind(contents);
    contents.save = async (path, model) => {
      const file = [...files.keys()].find((each) => each.path === path);
      const reply = await save(path, { ...model, ...(file && versionOf(file)) });
      const note = `The version that you have overwritten is kept in ${reply.pghc_kept}`;
      if (reply.pghc_kept) lab.apputils.Notification.warning(note, { autoClose: false });
      return reply;
    };
  }

  /** What a save would write, without the outputs. */
  function draftOf(file) {
    if (!file.model.cells) return { type: "file", format: "text", content: file.model.toString(), ...versionOf(file) };
    const content = file.model.toJSON();
    content.cells = content.cells.map((cell) => (cell.outputs ? { ...cell, outputs: [] } : cell));
    return { type: "notebook", format: "json", content, ...versionOf(file) };
  }

  /** If the student has typed into an outdated file, its next save asks "File Changed" instead. */
  async function reloadIfOutdated(app, { context: file, content }) {
    const state = files.get(file);
    const isAtRest = () => file.isReady && !file.isDisposed && !state.running && !isUnsaved(file);
    if (!state || !isAtRest()) return;
    const known = knownHash(file);
    const { hash, pghc_tab } = await app.serviceManager.contents.get(file.path, { content: false, hash: true });
    if (hash === known || pghc_tab === state.id || !isAtRest() || knownHash(file) !== known || state.isReloading)
      return;

    // The dialog also stops the keys, which would be lost in the old cells, and be shortcuts in the new ones
    const { Dialog, showDialog } = lab.apputils;
    const body = `${file.path} was changed in another tab or program. This tab now shows that version.`;
    state.isReloading = true;
    const dialog = showDialog({ title: "File Reloaded", body, buttons: [Dialog.okButton()] });
    const goBack = rememberPlace(content);
    await Promise.allSettled([dialog, file.revert()]);
    state.isReloading = false;
    await goBack();
  }

  /** JupyterLab's reload selects the first cell, or the start of a text. Returns a function that undoes this. */
  function rememberPlace(content) {
    const editorNow = () => content.activeCell?.editor ?? content.editor;
    const { mode, activeCellIndex } = content;
    const id = content.activeCell?.model.id;
    const offset = editorNow()?.getOffsetAt(editorNow().getCursorPosition());
    return async () => {
      if (content.isDisposed) return;
      if (id) {
        const index = content.widgets.findIndex((cell) => cell.model.id === id);
        content.activeCellIndex = index < 0 ? activeCellIndex : index;
        await content.scrollToItem(content.activeCellIndex);
        await content.activeCell.ready;
        content.mode = mode;
      }
      const editor = editorNow();
      editor?.setCursorPosition(editor.getPositionAt(Math.min(offset ?? 0, editor.model.sharedModel.source.length)));
      content.activate();
    };
  }

  function reloadOnReturn(app) {
    const check = () => {
      for (const tab of app.shell.widgets("main")) {
        if (tab.isVisible) reloadIfOutdated(app, tab).catch(console.error);
      }
    };
    addEventListener("focus", check);
    app.shell.currentChanged?.connect(check);
  }

  /** The other end of `pghc.course.jupyter.stopping`. Each message asks for a save, and its text is for the student. */
  function saveWhenLabStops(app) {
    const socket = new WebSocket(`${app.serviceManager.serverSettings.wsUrl}pghc/unsaved`);
    const { Notification } = lab.apputils;
    let reported = null;
    reportUnsaved = () => {
      const unsaved = [...files.keys()].filter(isUnsaved);
      if (!unsaved.length) isLeaving = false;
      const drafts = isLeaving && Object.fromEntries(unsaved.map((file) => [file.path, draftOf(file)]));
      const report = JSON.stringify(drafts || unsaved.map((file) => file.path));
      if (socket.readyState !== WebSocket.OPEN || report === reported) return;
      reported = report;
      socket.send(report);
    };
    socket.onopen = () => {
      isConnected = true;
      for (const warning of warnings.splice(0)) Notification.dismiss(warning); // they are of an earlier lab
      saveAll();
      reportUnsaved();
    };
    socket.onclose = () => {
      isConnected = false;
      setTimeout(saveWhenLabStops, RECONNECT_MS, app);
    };
    socket.onmessage = ({ data }) => {
      if (data) warnings.push(Notification.warning(data, { autoClose: false }));
      for (const state of files.values()) state.isClosing = true;
      saveAll();
      reported = null; // the server waits for an answer
      reportUnsaved();
    };
  }

  // JupyterLab loads an extension through `init` and `get` (Module Federation)

  let sharedModules = null;
  async function plugins() {
    for (const name of [
      "@jupyterlab/apputils",
      "@jupyterlab/docmanager",
      "@jupyterlab/notebook",
      "@lumino/messaging",
    ]) {
      const [version] = Object.values(sharedModules[name]);
      lab[name.split("/")[1]] = (await version.get())();
    }
    return [
      { id: "pghc:results", activate: keepResultsInView },
      { id: "pghc:progress", activate: refreshStartPage },
      { id: "pghc:editing", activate: editOnDoubleClick },
      { id: "pghc:inserting", activate: editNewCell },
      { id: "pghc:dialogs", activate: ignoreTypingInDialogs },
      { id: "pghc:running", provides: lab.notebook.INotebookCellExecutor, activate: () => ({ runCell }) },
      { id: "pghc:saving", activate: saveReliably },
      { id: "pghc:autosave", requires: [lab.docmanager.IDocumentManager], activate: saveTypingOnTime },
      { id: "pghc:versions", activate: nameVersionInSaves },
      { id: "pghc:reloading", activate: reloadOnReturn },
      { id: "pghc:stopping", activate: saveWhenLabStops },
    ].map((plugin) => ({ ...plugin, autoStart: true }));
  }
  window._JUPYTERLAB ??= {};
  window._JUPYTERLAB.pghc = {
    init: (modules) => {
      sharedModules = modules;
    },
    get: () => plugins().then((all) => () => all),
  };
})();
