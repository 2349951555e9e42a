/**
 * Keeps the keyboard focus when a redraw moves or removes the focused element. If the element is gone, the focus goes to
 * the nearest region around it that has `tabindex="-1"`, so that Tab continues from there.
 */
export function keepFocus(root: HTMLElement): void {
  let candidates: HTMLElement[] = [];
  root.addEventListener('focusin', (event) => {
    candidates = event
      .composedPath()
      .filter((target) => target instanceof HTMLElement)
      .filter((element, at) => at === 0 || element.getAttribute('tabindex') === '-1');
  });
  // A click on the background gives up the focus on purpose.
  document.addEventListener('pointerdown', ({ target }) => {
    if (!candidates[0]?.contains(target as Node)) candidates = [];
  });
  new MutationObserver(() => {
    if (document.activeElement !== document.body) return;
    candidates.find((element) => element.isConnected)?.focus({ preventScroll: true });
  }).observe(root, { childList: true, subtree: true });
}
