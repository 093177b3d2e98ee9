// The page talks only to the application, so no Fairlead API key reaches the browser.
const pollMilliseconds = 500;
const element = (id) => document.getElementById(id);

function renderItem({ title, fraction, status }) {
  const item = element("item").content.cloneNode(true);
  item.querySelector("strong").textContent = title;
  item.querySelector("progress").value = fraction;
  item.querySelector("p").textContent = status;
  return item;
}

function render({ customer, plan, items }) {
  element("account").textContent = customer ? `${customer}, ${plan} plan` : "";
  element("signup").hidden = Boolean(customer);
  element("desk").hidden = !customer;
  element("upgrade").hidden = plan !== "free";
  element("activity").replaceChildren(...items.map(renderItem));
}

async function call(url, options) {
  const response = await fetch(url, options);
  const body = await response.json();
  if (!response.ok) throw new Error(body.error);
  return body;
}

async function poll(shown) {
  const activity = await call("activity").catch(() => null);
  element("offline").hidden = Boolean(activity);

  // Rendering an unchanged list would clear the text that the user is selecting.
  const latest = JSON.stringify(activity);
  if (activity && latest !== shown) render(activity);
  setTimeout(poll, pollMilliseconds, latest);
}

document.addEventListener("submit", async (event) => {
  event.preventDefault();
  const form = event.target;
  const fields = new FormData(form);
  const body = fields.get("file") ?? new URLSearchParams(fields);

  element("error").textContent = "";
  form.reset();
  await call(form.action, { method: "POST", body }).catch((error) => {
    element("error").textContent = error.message;
  });
});

poll();
