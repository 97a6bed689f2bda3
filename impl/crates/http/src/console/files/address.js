// The page's address holds all that the operator has chosen, so that links, reloads and going back keep it.
/* exported address */
"use strict";

const address = (() => {
  const read = () => new URLSearchParams(location.hash.slice(1));

  /** @param {string} key */
  const get = (key) => read().get(key) ?? "";

  /** The current address with these changes. An empty value removes its key. @param {Record<string, string>} changes */
  function changed(changes) {
    const all = read();
    for (const [key, value] of Object.entries(changes)) {
      if (value) all.set(key, value);
      else all.delete(key);
    }
    all.sort();
    return `#${all}`;
  }

  /** Adds no entry to the history. @param {Record<string, string>} changes */
  function replace(changes) {
    history.replaceState(null, "", changed(changes));
    dispatchEvent(new Event("choicechange"));
  }

  /** @param {number} id */
  const ofGroup = (id) => changed({ group: String(Number(id)) });

  /** @param {string} find */
  const ofSearch = (find) => changed({ group: "", rows: "", find });

  const ofOverview = () => changed({ group: "" });

  return { get, replace, ofGroup, ofSearch, ofOverview };
})();
