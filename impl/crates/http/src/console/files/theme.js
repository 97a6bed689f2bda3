// Chooses light or dark: as the system prefers, unless the user has chosen the other.
/* exported theme */
"use strict";

const theme = (() => {
  const KEY = "roadstead-theme";
  const root = document.documentElement;
  const prefersDark = matchMedia("(prefers-color-scheme: dark)");
  const ofSystem = () => (prefersDark.matches ? "dark" : "light");
  /** @type {string | null} */
  let chosen = null;
  try {
    chosen = localStorage.getItem(KEY);
  } catch {
    // A browser may forbid storage; the choice then lasts as long as the page.
  }

  function apply() {
    root.dataset.theme = chosen ?? ofSystem();
    dispatchEvent(new Event("themechange"));
  }

  const other = () => (root.dataset.theme === "dark" ? "light" : "dark");

  function toggle() {
    // Choosing what the system prefers follows the system again.
    chosen = other() === ofSystem() ? null : other();
    apply();
    try {
      if (chosen) localStorage.setItem(KEY, chosen);
      else localStorage.removeItem(KEY);
    } catch {
      // As above.
    }
  }

  /** A colour of theme.css, for a canvas. @param {string} name */
  const colour = (name) => getComputedStyle(root).getPropertyValue(`--${name}`).trim();

  prefersDark.addEventListener("change", apply);
  apply();
  return { toggle, other, colour };
})();
