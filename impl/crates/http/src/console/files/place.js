// Remembers the place in the overview while a group is open.
/* global dom */
/* exported place */
"use strict";

const place = (() => {
  /** @returns {() => void} Returns to the current place, once the overview is shown again. */
  function save() {
    const lists = [...dom.byId("overview").querySelectorAll(".scroll, .events, .problems")];
    const [top, tops, focused] = [scrollY, lists.map((it) => it.scrollTop), document.activeElement];
    const [href, list] = [focused?.getAttribute("href"), focused?.closest("[id]")];
    return () => {
      lists.forEach((it, at) => (it.scrollTop = tops[at]));
      scrollTo(0, top);
      // Meanwhile the link may have moved to another row.
      const links = [...(list?.querySelectorAll("a") ?? [])];
      const target = href ? links.find((it) => it.getAttribute("href") === href) : focused;
      if (target instanceof HTMLElement) target.focus({ preventScroll: true });
    };
  }

  // The browser would restore the position while the overview is still hidden.
  history.scrollRestoration = "manual";

  return { save };
})();
