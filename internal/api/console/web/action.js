// The dialog that confirms a change. It stays open, with its input, until the node has accepted the change.
import { describe } from "./api.js";
import { byId, control, el, notice, show } from "./ui.js";

const dialog = control("action", HTMLDialogElement);
const form = control("action-form", HTMLFormElement);
const submit = control("action-submit", HTMLButtonElement);
const cancel = control("action-cancel", HTMLButtonElement);

/** A change that took effect only in part. Its message says in which. */
export class PartlyDone extends Error {}

/** @type {{action: Action, after: () => unknown} | undefined} */
let current;

/** @param {string} label @param {string} name @param {Partial<HTMLInputElement>} options */
export function field(label, name, options = {}, hint = "") {
  const input = Object.assign(el("input", ""), { name, autocomplete: "off", autocapitalize: "none", spellcheck: false }, options);
  return el("div", "", el("label", "", label, input), hint && el("small", "", hint));
}

/** @param {string} label @param {string} name @param {[text: string, value: string][]} options */
export function choice(label, name, options) {
  return el("label", "", label, Object.assign(el("select", "", ...options.map((o) => new Option(...o))), { name }));
}

/** @param {string} name */
function value(name) {
  const entered = new FormData(form).get(name);
  return typeof entered === "string" ? entered.trim() : "";
}

function showEffect() {
  const effect = current?.action.effect ?? [];
  show("action-effect", ...(typeof effect === "function" ? effect(value) : effect));
}

/** Asks for a change, and calls after when the dialog closes, because a failed attempt may have taken effect too.
 * @param {Action} action @param {() => unknown} after */
export function confirmAction(action, after) {
  current = { action, after };
  show("action-title", action.title);
  show("action-error");
  show("outcome");
  byId("action-fields").replaceChildren(...action.fields);
  byId("action-fields").hidden = action.fields.length === 0;
  showEffect();
  submit.textContent = action.verb;
  submit.className = action.danger ? "danger" : "primary";
  dialog.classList.toggle("roomy", Boolean(action.roomy));
  dialog.showModal();
  (form.querySelector("input") ?? cancel).focus();
}

form.addEventListener("submit", async (event) => {
  event.preventDefault();
  if (!current || submit.disabled) return;
  const values = new Map([...new FormData(form).keys()].map((name) => [name, value(name)]));
  submit.disabled = cancel.disabled = true;
  show("action-error");
  try {
    const { done, warning, more = [] } = await current.action.run((name) => values.get(name) ?? "");
    show("outcome", warning ? notice("warn", `${done} Note that ${warning}.`) : notice("good", done), ...more);
    dialog.close();
  } catch (error) {
    show("action-error", error instanceof PartlyDone ? error.message : `The change was not confirmed: ${describe(error)}`);
  }
  submit.disabled = cancel.disabled = false;
});
form.addEventListener("change", showEffect);
cancel.addEventListener("click", () => dialog.close());
dialog.addEventListener("cancel", (event) => submit.disabled && event.preventDefault());
dialog.addEventListener("close", () => current?.after());
