// Lists what is wrong with the page as it is laid out now.
(() => {
  const faults = [];
  const check = (selector, fault, wrong = () => true) => {
    const found = [...document.querySelectorAll(selector)].find(wrong);
    if (found) faults.push(`${fault}: ${found.outerHTML.slice(0, 200)}`);
  };
  const channels = (colour) => colour.match(/[\d.]+/g).map(Number);
  const luminance = (colour) => {
    const [r, g, b] = channels(colour).map((c) => ((c / 255 + 0.055) / 1.055) ** 2.4);
    return 0.2126 * r + 0.7152 * g + 0.0722 * b + 0.05;
  };
  const ground = (e) => {
    const colour = getComputedStyle(e).backgroundColor;
    return channels(colour)[3] === 0 ? ground(e.parentElement) : luminance(colour);
  };
  const dark = matchMedia("(prefers-color-scheme: dark)").matches;

  check("html", "scrolls sideways", (e) => e.scrollWidth > e.clientWidth);
  check("section, th, td, dd, h1", "overflows", (e) => e.scrollWidth > e.clientWidth + 1);
  check("body", "ignores the colour scheme", (e) => dark !== ground(e) < 0.5);
  const texts = "h1, p, a, small, th, span, button, dt, code, time";
  check(`body :is(${texts})`, "has too little contrast", (e) => {
    const ratio = luminance(getComputedStyle(e).color) / ground(e);
    return Math.max(ratio, 1 / ratio) < 4.5;
  });
  const accent = getComputedStyle(document.body).accentColor;
  const controls = ".button, :is(.states, .choices, .value, thead) a";
  check(`main a:not(${controls}, :hover, :focus)`, "does not look like other links", (e) => {
    const style = getComputedStyle(e);
    return style.color !== accent || style.textDecorationLine !== "none";
  });
  check("#changes td", "lists no change", (e) => e.textContent === "none");
  check("#changes", "shows an unknown figure", (e) => e.textContent.includes("(?)"));
  check("img", "a name became markup");
  check("main", "has not exactly one headline", (e) => e.querySelectorAll("h1").length !== 1);
  check("a, button, h1, h2", "has no text", (e) => !e.textContent.trim());
  check("input:not([type=hidden]), select", "has no label", (e) => !e.labels[0] && !e.ariaLabel);
  check("table, svg:not([aria-hidden])", "has no name", (e) => !e.ariaLabel);
  check("th:not([scope])", "does not say what it heads");
  check("[id]", "repeats an id", (e) => document.getElementById(e.id) !== e);
  const merged = "main, main > div, main > div > div, .panel, .panel > div";
  check(`:is(${merged}) > :not([id])`, "cannot be updated without an id");
  return faults;
})();
