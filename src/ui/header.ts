import { el } from './dom.ts';

/** The bar at the top of every page. */
export function header(...children: HTMLElement[]): HTMLElement {
  const icon = el('img', { src: 'icon.svg', alt: '', width: '22' });
  return el('header.top', {}, el('a.brand', { href: '#/overview' }, icon, 'quorate'), ...children);
}
