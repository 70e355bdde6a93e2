// Saves the marks and comments of Formgrader's page for one submission, and shows each one that is not saved.
// manual_marks.py puts this script into the page, and judges the numbers.
{
  const { $, formgrader, notebookVersion } = window;
  const TIMEOUT_MS = 20_000;
  const AGAIN = "Keep this page open, and then press Try again.";
  const REMEDIES = {
    403: `Formgrader no longer knows your login. Open its address in another tab. ${AGAIN}`,
    404: "Formgrader does not know this answer. Copy your text, and open the submission again.",
    500: `Formgrader could not write to gradebook.db. Let any marking finish, and check the disk. ${AGAIN}`,
  };
  const NO_ANSWER = `Formgrader has not answered. Start it again, or restore your connection to it. ${AGAIN}`;
  const INCOMPLETE = "Formgrader has not sent all marks and comments. Check that it runs, and reload this page.";

  const entries = [];
  let isIncomplete = false;
  const bar = $('<div id="not-saved" role="alert" class="alert alert-danger" hidden>')
    .css({ position: "fixed", inset: "auto 0 0", margin: 0, zIndex: 1040, fontSize: "16px", overflowWrap: "anywhere" })
    .appendTo("body");
  const again = $('<button class="btn btn-danger pull-right">Try again</button>')
    .on("mousedown", (event) => event.preventDefault()) // leaving a field would save it, and move this button
    .on("click", () => {
      for (const entry of entries) if (entry.problem) entry.save();
    })
    .appendTo(bar);
  $("body").css("padding-bottom", "120px"); // so that the bar does not cover the last field
  // Requests go out one at a time, so that an older value cannot overtake a newer one
  let queue = Promise.resolve();

  const isSaving = () => entries.some((entry) => entry.requests > 0);
  const isSame = (values, others) => JSON.stringify(values) === JSON.stringify(others);

  /** A mark with its extra credit, or a comment. `fields` has the inputs by their names in the API. */
  class Entry {
    requests = 0;
    problem = "";
    /** The values of the saves that have failed since the last good one. Any of them may be stored. */
    unconfirmed = [];

    constructor(view, kind, fields) {
      this.view = view;
      this.name = `the ${kind} for ${view.model.get("name")}`;
      this.fields = fields;
      this.sent = this.typed();
      view.undelegateEvents().stopListening(); // nbgrader's view now only draws
      for (const field of Object.values(fields)) {
        field.prop("readOnly", false).on("change blur", () => this.leave());
        field.on("input", () => {
          this.sent = null; // typing the same mark again confirms it for a changed answer
        });
      }
    }

    /** nbgrader's keys for the next submission also report a change of a field in which nothing was typed. */
    leave() {
      const hasFailed = this.problem && this.requests === 0;
      if (hasFailed || !isSame(this.typed(), this.sent)) this.save();
      else finishSaving();
    }

    typed() {
      return Object.fromEntries(Object.entries(this.fields).map(([name, field]) => [name, field.val()]));
    }

    get isSaved() {
      return !this.problem && this.requests === 0 && isSame(this.typed(), this.sent);
    }

    save() {
      const values = this.typed();
      this.sent = values;
      this.requests += 1;
      this.view.$glyph.stop(true, true);
      this.view.animateSaving();
      queue = queue.then(() => this.send(values));
    }

    async send(values) {
      const { model, $glyph } = this.view;
      const shown = { ...model.pick(Object.keys(values)), version: notebookVersion, unconfirmed: this.unconfirmed };
      try {
        model.set(await model.sync("update", model, { attrs: { ...values, shown } }));
        this.problem = "";
        this.unconfirmed = [];
      } catch (reply) {
        if (!reply.responseJSON?.refusal) this.unconfirmed.push(values);
        this.problem = reply.responseJSON?.refusal ?? REMEDIES[reply.status] ?? NO_ANSWER;
      }
      this.requests -= 1;
      if (this.isSaved) {
        this.view.render(); // at any other time, this would overwrite what the teacher has typed since
        this.sent = this.typed();
        $glyph.removeClass("glyphicon-refresh").addClass("glyphicon-ok").delay(1000).fadeOut();
      } else if (this.requests === 0) {
        $glyph.stop(true, true).hide();
      }
      for (const field of Object.values(this.fields)) {
        field.css("box-shadow", this.problem ? "0 0 0 3px red" : "");
      }
      showProblems();
      finishSaving();
    }
  }

  function showProblems() {
    const failed = entries.filter((entry) => entry.problem);
    const lines = failed.map((entry) =>
      $("<p>")
        .text(` ${entry.problem}`)
        .prepend($("<b>").text(`Not saved: ${entry.name}.`)),
    );
    if (isIncomplete) lines.push($("<p>").text(INCOMPLETE));
    again.toggle(failed.length > 0);
    bar.children("p").remove();
    bar.append(lines).prop("hidden", lines.length === 0);
  }

  /** Links and nbgrader's keys wait for this event before they leave the page. After a failure, the page stays. */
  function finishSaving() {
    if (isSaving()) return;
    if (entries.every((entry) => entry.isSaved)) $(document).trigger("finished_saving");
    $(document).off("finished_saving");
  }

  function takeOverMark(view) {
    const entry = new Entry(view, "mark", { manual_score: view.$score, extra_credit: view.$extra_credit });
    const give = (points) => {
      view.$score.val(points).select().focus();
      entry.save();
    };
    view.$(".mark-graded").on("click", () => entry.save());
    view.$(".full-credit").on("click", () => give(view.model.get("max_score")));
    view.$(".no-credit").on("click", () => {
      view.$extra_credit.val(0);
      give(0);
    });
    return entry;
  }

  const takeOverComment = (view) => new Entry(view, "comment", { manual_comment: view.$comment });

  function whenLoaded(collection, views, takeOver) {
    collection.once("sync", () => entries.push(...views.map(takeOver)));
    collection.once("error", () => {
      isIncomplete = true;
      showProblems();
    });
  }

  // After Back, the browser would take the marks from its cache
  $.ajaxSetup({ timeout: TIMEOUT_MS, cache: false });
  // A field for numbers would drop the comma of "0,5", and change its value under the mouse wheel
  $(".score, .extra-credit").attr({ type: "text", autocomplete: "off" });
  $(".score, .extra-credit, .comment").prop("readOnly", true); // until its stored value has arrived

  // nbgrader's own listener comes first, and asks for the stored values
  window.addEventListener("load", () => {
    whenLoaded(formgrader.grades, formgrader.grade_uis, takeOverMark);
    whenLoaded(formgrader.comments, formgrader.comment_uis, takeOverComment);
  });

  window.addEventListener("beforeunload", (event) => {
    if (!entries.every((entry) => entry.isSaved)) event.preventDefault();
  });

  // A click on Next also starts to save the field that it leaves
  $("nav").on("click", "a[href]", function (event) {
    if (!isSaving()) return;
    event.preventDefault();
    $(document).on("finished_saving", () => this.click());
  });
}
