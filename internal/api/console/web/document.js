// The policy document: its editor and its history. A draft lasts until it is applied or discarded.
import { confirmAction, field } from "./action.js";
import { call, describe, Refusal } from "./api.js";
import { diff } from "./diff.js";
import { partOf, strayKeys, withDraft } from "./draft.js";
import { author, details, entry, noteOf } from "./entries.js";
import { badge, button, byId, control, date, el, notice, offer, show } from "./ui.js";

const editor = control("editor", HTMLTextAreaElement);
const gutter = byId("gutter");
const part = control("part", HTMLSelectElement);

/** @type {StoredDocument} */
let base = { version: 0, document: "", sections: {} }; // what the draft began from
let unedited = ""; // the part of it that the editor was given
/** @type {Session | undefined} */
let session;
let numbered = 0; // lines in the gutter

const lineCount = () => editor.value.split("\n").length;
const edited = () => editor.value !== unedited;

/** @param {unknown} error */
const fail = (error) => show("outcome", notice("bad", describe(error)));

/** @param {Session} current */
export async function showDocument(current) {
  session = current;
  byId("document").hidden = !session.may.read_document;
  byId("edit-controls").hidden = editor.readOnly = !session.may.edit_document;
  show("document-access", !session.may.read_document ? "Your user is restricted to some policies, and the document holds all of them."
    : editor.readOnly ? 'Your user may read the document. Changing it needs the group "policy".' : "");
  if (session.may.read_document) await load();
}

async function load() {
  try {
    const [stored, { versions }] = await Promise.all([call("document"), call("v1/policies/history")]);
    if (!edited()) {
      base = stored;
      offer(part, "All policies", Object.keys(stored.sections).toSorted().map((name) => ({ name })));
      showPart();
    }
    show("document-version", base.version ? `Version ${base.version}` : "None yet");
    byId("versions").replaceChildren(...(versions.length ? versions.map((v) => versionEntry(v, stored.version)) : [el("p", "empty", "No versions yet.")]));
  } catch (error) {
    fail(error);
  }
}

function showPart() {
  editor.value = partOf(base, part.value);
  unedited = editor.value;
  editor.scrollTop = 0;
  mark([]);
  lockPart();
}

/** A draft belongs to the part that it began as. */
function lockPart() {
  part.disabled = edited();
  part.title = edited() ? "Apply or discard your draft to choose another policy." : "";
}

/** Numbers the lines, and points out those with a problem. @param {Problem[]} problems */
function mark(problems) {
  numbered = lineCount();
  const numbers = Array.from({ length: numbered }, (_, i) => i + 1);
  let from = 0;
  const parts = [...new Set(problems.map((p) => p.line))].filter((n) => n > 0).toSorted((a, b) => a - b).flatMap((line) => {
    const before = numbers.slice(from, line - 1).map((n) => `${n}\n`).join("");
    from = line;
    return [before, el("mark", "", String(line)), "\n"];
  });
  gutter.replaceChildren(...parts, `${numbers.slice(from).join("\n")}\n\n\n`);
  gutter.scrollTop = editor.scrollTop;
  byId("problems").replaceChildren(...problems.map((p) =>
    el("p", "notice bad", p.line ? button(`Line ${p.line}`, "key", () => goTo(p.line)) : "", p.key ? `${p.key}: ` : "", p.message)));
  if (problems[0]?.line) goTo(problems[0].line);
}

/** @param {number} line */
function goTo(line) {
  const lines = editor.value.split("\n");
  const start = lines.slice(0, line - 1).reduce((n, text) => n + text.length + 1, 0);
  editor.focus();
  editor.setSelectionRange(start, start);
  editor.scrollTop = (line - 4) * parseFloat(getComputedStyle(editor).lineHeight);
}

/** @param {Warning[]} warnings */
const notices = (warnings) => warnings.map((w) => notice("warn", `${w.message.charAt(0).toUpperCase()}${w.message.slice(1)}.`));

/** Counts lines from the start of the draft. @param {Problem} p @param {number} before @returns {Problem} */
function inDraft(p, before) {
  const line = p.line - before;
  if (!part.value || p.line === 0 || line > 0 && line <= lineCount()) return { ...p, line: Math.max(0, line) };
  return { ...p, line: 0, message: `${p.message} (outside this draft)` };
}

async function review() {
  const [draft, name] = [editor.value, part.value];
  const stored = await call("document"); // one policy goes into the latest version, which keeps the changes to the others
  const { text, before } = withDraft(stored, name, draft);
  const stray = name ? strayKeys(draft) : [];
  const { problems, warnings } = await call("validate", { text, method: "POST" });
  if (editor.value !== draft) return;
  mark(stray.length ? stray : problems.map((p) => inDraft(p, before)));
  if (stray.length + problems.length) return;
  const undoes = name ? partOf(stored, name) !== partOf(base, name) : stored.version !== base.version;
  const overtaken = undoes ? [notice("warn", `Your draft began as version ${base.version}, so it undoes the changes made ${name ? `to ${name} ` : ""}since then.`)] : [];
  confirmAction({
    title: "Apply these changes?", verb: "Apply", roomy: true,
    effect: [stored.version ? `Compared with version ${stored.version}.` : "This is the first version."],
    fields: [...overtaken, ...notices(warnings), diff(stored.document, text), field("Message", "message", { maxLength: 500 })],
    async run(value) {
      const query = { if_version: String(stored.version), message: value("message") };
      const applied = await call("v1/policies/document", { query, text, method: "PUT" });
      unedited = draft;
      return { done: `Applied as version ${applied.version}.`, more: notices(applied.warnings ?? []) };
    },
  }, load);
}

/** @param {Version} v @param {number} current */
function versionEntry(v, current) {
  const open = button(session?.may.edit_document ? "Roll back" : "Compare", "", () => compareWith(v.version).catch(fail));
  open.ariaLabel = `${open.textContent} to version ${v.version}`;
  const origin = v.rollback_of ? `rollback to ${v.rollback_of}` : "";
  return entry([el("b", "", `Version ${v.version}`), details(date(v.time), author(v), origin), noteOf({ note: v.message ?? "" })],
    v.version === current ? badge("current", "accent") : open);
}

/** @param {number} version */
async function compareWith(version) {
  const [stored, earlier] = await Promise.all([call("v1/policies/document"), call("v1/policies/document", { query: { version: String(version) } })]);
  const changes = diff(stored.document, earlier.document);
  if (!session?.may.edit_document) {
    byId("comparison").replaceChildren(el("h3", "", `From version ${stored.version} back to ${version}`), changes);
    changes.scrollIntoView({ block: "nearest" });
    return;
  }
  const { warnings } = await call("v1/policies/review", { query: { version: String(version) }, method: "POST" });
  confirmAction({
    title: `Roll back to version ${version}?`, verb: "Roll back", danger: true, roomy: true,
    effect: [`Compared with version ${stored.version}. The earlier text becomes a new version.`],
    fields: [...notices(warnings), changes],
    async run() {
      const latest = await call("v1/policies/document");
      if (latest.version !== stored.version) throw new Refusal({ code: "conflict", message: `version ${latest.version} has been applied meanwhile; cancel, and compare again` });
      const applied = await call("v1/policies/rollback", { body: { version } });
      return { done: `Rolled back as version ${applied.version}.`, more: notices(applied.warnings ?? []) };
    },
  }, load);
}

editor.addEventListener("input", () => lineCount() !== numbered && mark([])); // problems stay until their lines move
editor.addEventListener("input", lockPart);
part.addEventListener("change", showPart);
editor.addEventListener("scroll", () => (gutter.scrollTop = editor.scrollTop));
byId("review").addEventListener("click", () => review().catch(fail));
byId("discard").addEventListener("click", () => confirmAction({
  title: "Discard your draft?", verb: "Discard", danger: true, effect: ["The editor returns to the stored document."], fields: [],
  async run() {
    editor.value = unedited;
    return { done: "The draft was discarded." };
  },
}, load));
addEventListener("beforeunload", (event) => edited() && event.preventDefault());
