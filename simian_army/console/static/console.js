// Updates live views and submits buttons without leaving the page. Without this script, both need a page load.
"use strict";

const SILENCE = 8000; // milliseconds without an event after which the page shows its state as unknown
const form = document.getElementById("act");
const [answer, content, lost, announced] = ["answer", "content", "lost", "announced"].map(id => document.getElementById(id));
const parse = html => new DOMParser().parseFromString(html, "text/html");

// --- live views

// Patch only what differs, to preserve the focus, the selection and a screen reader's position. An element is never
// reused for another id or action, because a key pressed at that moment would trigger the wrong action.
const keyOf = node => [node.nodeName, node.id, node.getAttribute?.("formaction")].join(" ");

function patch(old, fresh) {
  if (old.nodeType !== Node.ELEMENT_NODE) {
    if (old.data !== fresh.data) old.data = fresh.data;
    return;
  }
  if (old.isEqualNode(fresh)) return; // such as the coverage matrix, with its thousands of cells
  for (const name of new Set([...old.getAttributeNames(), ...fresh.getAttributeNames()])) {
    const value = fresh.getAttribute(name);
    if (name === "open" || value === old.getAttribute(name)) continue; // the reader opens and closes <details>
    if (value === null) old.removeAttribute(name);
    else old.setAttribute(name, value);
  }
  patchChildren(old, fresh);
}

function patchChildren(old, fresh) {
  const wanted = [...fresh.children], keys = new Set(wanted.map(keyOf));
  for (const child of [...old.children]) if (!keys.has(keyOf(child))) child.remove();
  const ids = new Set([...old.children].map(child => child.id).filter(Boolean));
  let next = old.firstChild;
  for (const node of [...fresh.childNodes]) {
    // Drop text nodes rather than move an existing element, because a moved element loses the focus.
    while (next && node.nodeType === Node.ELEMENT_NODE && next.nodeType !== Node.ELEMENT_NODE) next = drop(next);
    // An element with an id may hold an open form, so drop the anonymous nodes in its way too.
    while (next && ids.has(node.id) && !next.id) next = drop(next);
    if (next && keyOf(next) === keyOf(node)) {
      patch(next, node);
      next = next.nextSibling;
    } else {
      old.insertBefore(node, next);
    }
  }
  while (next) next = drop(next);
}

function drop(node) {
  const next = node.nextSibling;
  node.remove();
  return next;
}

const sent = new WeakSet(); // the forms whose text is on its way to the server, or has been accepted
const typedIn = draft => [...draft.querySelectorAll("input:not([type=hidden])")].map(field => field.value).filter(Boolean).join("; ");

function show(html) {
  const focused = content.contains(document.activeElement) && document.activeElement;
  const drafts = [...content.querySelectorAll("[name=why1]")].filter(field => !sent.has(field.form)).map(field => [field.form, typedIn(field.form)]);
  patchChildren(content, parse(html).body);
  offerButtons();
  for (const [draft, text] of drafts) {
    if (text && !draft.isConnected) tell(`Not recorded: this failure was analysed or closed while you typed. You entered: ${text}`, "skipped");
  }
  if (focused && !focused.isConnected) (document.getElementById(focused.id) ?? content).focus({ preventScroll: true });
}

// A screen reader hears only the sentences in data-announce, and only when they change.
const sentences = () => [...content.querySelectorAll("[data-announce]")].map(each => each.dataset.announce).join(" ");
let stream, silence, said;

function know(isKnown) {
  content.hidden = !isKnown;
  lost.hidden = isKnown;
  const text = isKnown ? sentences() : lost.textContent;
  if (text !== said) announced.textContent = said = text;
}

function expectEvent(within) {
  clearTimeout(silence);
  silence = setTimeout(() => { know(false); listen(); }, within);
}

// A hidden tab closes its stream: browsers allow six connections per server, and a stop button needs a free one.
function listen() {
  stream?.close();
  clearTimeout(silence);
  content.classList.add("old");
  if (document.hidden) return;
  expectEvent(SILENCE);
  stream = new EventSource(content.dataset.live + location.search);
  stream.onerror = () => know(false);
  stream.onmessage = event => {
    const { token, html, isLocked } = JSON.parse(event.data);
    if (isLocked) return location.reload();
    if (token) form.elements.token.value = token;
    if (html) show(html);
    content.classList.remove("old");
    know(true);
    expectEvent(SILENCE);
  };
}

if (content?.dataset.live) {
  said = sentences();
  listen();
  content.classList.remove("old"); // the server has just rendered the content
  document.addEventListener("visibilitychange", listen);
}

// --- buttons

let pressed = 0, previewed = null; // `previewed` is the form that the current confirmation came from

function tell(text, status) {
  answer.replaceChildren(Object.assign(document.createElement("p"), { className: `verdict ${status}`, textContent: text }));
}

async function post(button) {
  const own = button.form === form ? [] : new FormData(button.form);
  const address = button.hasAttribute("formaction") ? button.formAction : button.form.action;
  const response = await fetch(address, { method: "POST", body: new URLSearchParams([...own, ...new FormData(form)]) });
  return [response, parse(await response.text())];
}

// A page that is not live still has its old token after the console restarts. The refusal carries the new one, and a
// stop is retried with it, unless another fleet's console has taken over the address.
async function send(button) {
  const token = form.elements.token.value, [response, page] = await post(button), fresh = page.getElementById("act");
  const isStale = response.status === 403 && fresh?.dataset.fleet === form.dataset.fleet && fresh.elements.token.value !== token;
  if (!isStale || !button.classList.contains("stop")) return [response, page];
  form.elements.token.value = fresh.elements.token.value;
  return post(button);
}

function showCurrentGameDay() {
  const address = new URL(location);
  address.searchParams.delete("day");
  history.replaceState(null, "", address);
  listen();
}

document.addEventListener("submit", async event => {
  if (!event.target.matches("#act, .posts")) return;
  event.preventDefault();
  const number = ++pressed, button = event.submitter;
  // A live update can remove the button from the page before the response arrives.
  const startsGameDay = Boolean(button.closest("#start")), isPreview = Boolean(button.closest(".inject"));
  previewed = button.closest(".inject");
  sent.add(event.target);
  tell(`${button.textContent.trim()} …`, "skipped");
  try {
    const [response, page] = await send(button), found = page.getElementById("answer");
    if (!response.ok) sent.delete(event.target);
    if (number !== pressed) return;
    if (!found?.querySelector("form")) previewed = null;
    if (found) answer.replaceChildren(...found.childNodes);
    else tell(`Failed: ${page.body.textContent}`, "failed");
    if (response.ok) form.elements.reason.value = "";
    if (response.ok && startsGameDay) showCurrentGameDay();
    // A waiver covers one start, and a preview starts nothing.
    if (response.ok && !isPreview) for (const box of document.querySelectorAll(".waiver :checked")) box.checked = false;
  } catch {
    tell("The result is unknown: the console did not respond. To stop everything without it, run `simian halt`.", "inconclusive");
  }
  answer.querySelector("form")?.focus({ preventScroll: true }); // not its button, which a second Enter would press
  answer.scrollIntoView({ block: "nearest" });
});

// Editing a form withdraws its confirmation, including one that has not arrived yet.
document.addEventListener("input", event => {
  if (!previewed?.contains(event.target)) return;
  previewed = null;
  pressed++;
  tell("The form has changed. Check the guards again before you inject the fault.", "skipped");
});

// The first click of a double click shifts the page, so the second could land on another button.
document.addEventListener("click", event => {
  if (event.detail > 1 && event.target.closest("#content button, #answer button, #act button")?.form) event.preventDefault();
});

// The server does not see the ticket until a button is pressed, so only this script knows which buttons can work.
function offerButtons() {
  const name = form.elements.ticket.value.split(":").slice(2).join(":");
  const note = document.getElementById("no-ticket");
  if (!note) return;
  note.hidden = Boolean(name);
  for (const button of content.querySelectorAll('button.main, [formaction^="/resume"]')) {
    button.hidden = !name || button.dataset.notFor === name;
  }
}

// `kubectl simian console` passes the user's name and ticket in the fragment, which browsers send to no server.
const fromKubectl = new URLSearchParams(location.hash.slice(1)), ticket = form.elements.ticket;
ticket.value = fromKubectl.get("ticket") ?? "";
if (ticket.value) history.replaceState(null, "", location.pathname + location.search); // a shared link must not carry it

try {
  const ticketKey = `ticket ${form.dataset.fleet}`;
  if (ticket.value) localStorage.setItem(ticketKey, ticket.value);
  ticket.value ||= localStorage.getItem(ticketKey) ?? "";
  addEventListener("storage", () => { ticket.value = localStorage.getItem(ticketKey) ?? ""; offerButtons(); }); // a new tab has renewed it

  const name = form.elements.name;
  const kubectlUser = fromKubectl.get("name");
  if (kubectlUser) {
    name.value = kubectlUser.slice(0, name.maxLength);
    localStorage.setItem("name", name.value);
  }
  name.value ||= localStorage.getItem("name") ?? "";
  name.addEventListener("input", () => localStorage.setItem("name", name.value));
} catch {
  // storage is disabled, so the name is not remembered between pages
}
offerButtons();
