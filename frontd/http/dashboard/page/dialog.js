// Dialogs for changes. They are no part of a view's content, so a refresh leaves them alone.
import { button, field, form, h, textOf } from "./dom.js";

/** @typedef {import("./dom.js").Child} Child */

/**
 * Ask before a change. If `act` fails, the dialog stays and says why. After a change it returns a
 * text, which is shown for a moment. Otherwise it returns whether the dialog shall close.
 * @param {string} title @param {string} verb @param {Child[]} content
 * @param {(closed: AbortSignal) => Promise<string | boolean>} act
 * @returns {Promise<boolean>} when the dialog has closed: was it done?
 */
export function ask(title, verb, content, act, style = "primary") {
  const problem = h("p", { class: "problem", role: "alert" });
  const confirm = h("button", { class: style }, verb);
  const closed = new AbortController();
  let isDone = false;
  const submit = async () => {
    if (confirm.ariaDisabled) return;
    confirm.ariaDisabled = "true"; // a disabled button would lose the keyboard's focus
    problem.textContent = "";
    try {
      const outcome = await act(closed.signal);
      isDone = outcome !== false;
      if (isDone) dialog.close();
      if (typeof outcome === "string") {
        toast(outcome);
        dispatchEvent(new Event("refresh"));
      }
    } catch (error) {
      problem.textContent = textOf(error);
      problem.scrollIntoView({ block: "nearest" });
      // A request goes on although its dialog was closed.
      if (!dialog.open && error !== closed.signal.reason) toast(textOf(error));
    }
    confirm.ariaDisabled = null;
  };
  const leave = document.querySelector("dialog[open]") ? "Back" : "Cancel";
  /** @type {HTMLDialogElement} */
  const dialog = h("dialog", { "aria-label": title },
    form(submit, h("h2", {}, title), ...content, problem, h("div", { class: "actions" },
      style !== "" && button(leave, () => dialog.close()), confirm)));
  document.querySelector("main")?.append(dialog);
  dialog.showModal();
  return new Promise((done) => {
    dialog.onclose = () => {
      closed.abort();
      dialog.remove();
      done(isDone);
    };
  });
}

/**
 * Ask before data is lost: the user must type its name.
 * @param {string} title @param {string} verb @param {string} name @param {Child[]} content
 * @param {() => Promise<string | boolean>} act
 */
export function askByName(title, verb, name, content, act) {
  const typed = textInput({ name: "confirm", required: true });
  return ask(title, verb, [...content, field(`To confirm, type ${name}`, typed)], async () => {
    if (typed.value.trim() !== name) throw new Error(`Type ${name} to confirm`);
    return act();
  }, "danger");
}

/** @param {string} title @param {Child[]} content */
export function tell(title, ...content) {
  return ask(title, "Close", content, async () => true, "");
}

/** @param {string} text */
export function toast(text) {
  const element = h("div", { class: "toast" }, text);
  document.getElementById("toasts")?.append(element);
  setTimeout(() => element.remove(), 6000);
}

/**
 * What a change will do, one sentence for each effect.
 * @param {Child[]} effects
 */
export function plan(...effects) {
  return h("ul", { class: "plan", "aria-label": "Plan" },
    ...effects.map((effect) => effect && h("li", {}, effect)));
}

/**
 * What the user may not expect of a plan.
 * @param {(string | false | undefined)[]} texts
 */
export function warnings(...texts) {
  return texts.map((text) => text && h("p", { class: "notice" }, text));
}

/** @param {import("./dom.js").Attributes} attributes */
export function textInput(attributes) {
  return h("input",
    { spellcheck: "false", autocapitalize: "off", autocomplete: "off", ...attributes });
}
