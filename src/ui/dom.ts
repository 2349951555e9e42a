/** DOM helpers. String children always become text nodes, so they cannot inject markup. */

type Child = Node | string | undefined;
type Attributes = Readonly<Record<string, string | boolean | undefined>>;

/** `name`: a tag, with classes after dots. */
// oxlint-disable-next-line typescript/no-unnecessary-type-parameters -- The caller knows the element of the tag.
export function el<T extends HTMLElement = HTMLElement>(
  name: string,
  attributes: Attributes = {},
  ...children: Child[]
): T {
  const [tag = 'div', ...classes] = name.split('.');
  const element = document.createElement(tag) as T;
  if (classes.length > 0) element.classList.add(...classes);
  for (const [key, value] of Object.entries(attributes)) {
    if (value === true) element.setAttribute(key, '');
    else if (typeof value === 'string') element.setAttribute(key, value);
  }
  for (const child of children) if (child !== undefined) element.append(child);
  return element;
}

/** Leaves unchanged text alone, which preserves the user's selection. */
export function setText(element: Element, text: string): void {
  if (element.textContent !== text) element.textContent = text;
}

export function setTitle(element: HTMLElement, title: string): void {
  if (element.title !== title) element.title = title;
}

/** Creates a button that calls `on` when clicked. */
export function button(label: string, on: () => void, name = 'button'): HTMLButtonElement {
  const element = el<HTMLButtonElement>(name, { type: 'button' }, label);
  element.addEventListener('click', on);
  return element;
}

export function field(label: string, input: HTMLElement, name = 'label.field'): HTMLElement {
  return el(name, {}, el('span', {}, label), input);
}
