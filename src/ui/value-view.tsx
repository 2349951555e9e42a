/** One value as text, indented JSON or bytes. Address: `as`; without it, the form that fits the value. */
import type { VNode } from 'preact';
import { useMemo } from 'preact/hooks';
import { amend, href, type Params } from './address.ts';
import { bytes as size } from './format.ts';
import { isPacked } from './kubernetes.ts';
import { headOf, hexDump, isText, prettyJson } from './value-text.ts';

/** Longer values are truncated to keep the browser responsive. */
const SHOWN_BYTES_MAX = 64 * 1024;
const FORMS = ['Text', 'JSON', 'Hex'] as const;

export function ValueView({ value, params }: { readonly value: Uint8Array; readonly params: Params }): VNode {
  const head = headOf(value, SHOWN_BYTES_MAX);
  const isCut = head.length < value.length;
  const { texts, fitting } = useMemo(() => {
    const text = new TextDecoder().decode(head);
    const json = isText(head) && !isCut ? prettyJson(text) : undefined;
    const best = !isText(head) ? 'Hex' : json === undefined ? 'Text' : 'JSON';
    return { texts: { Text: text, JSON: json, Hex: hexDump(head) }, fitting: best } as const;
  }, [value]);
  const chosen = FORMS.find((name) => name === params['as'] && texts[name] !== undefined);
  const choose = (as: string): void => amend(href('keys', { ...params, as }));
  if (chosen === undefined && isPacked(value)) {
    return (
      <div class="bar">
        <button onClick={() => choose('Hex')}>Show the bytes</button>
      </div>
    );
  }
  const form = chosen ?? fitting;
  return (
    <div class="value-view">
      <div class="bar">
        <div class="segments" role="group" aria-label="Shown as">
          {FORMS.map((name) => (
            <button aria-pressed={name === form} disabled={texts[name] === undefined} onClick={() => choose(name)}>
              {name}
            </button>
          ))}
        </div>
        <span class="muted">
          {isCut ? `the first ${size(head.length)} of ${size(value.length)}` : size(head.length)}
        </span>
      </div>
      <pre tabIndex={0}>{texts[form]}</pre>
    </div>
  );
}
