/** The parts that several views share. */
import type { ComponentChildren, VNode } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import type { Params } from './address.ts';
import type { ReadableView } from './cluster-view.ts';
import { explain, isDenied } from './errors.ts';

export interface PageProps {
  readonly params: Params;
  /** undefined if the user may read all keys. */
  readonly readable: readonly ReadableView[] | undefined;
  /** The serving member has stopped responding. */
  readonly isStale: boolean;
}

export const INVALID_REVISION = 'A revision is a whole number.';

/** The bar at the top of every page. */
export function Header({ children }: { readonly children?: ComponentChildren }): VNode {
  return (
    <header class="top">
      <a class="brand" href="#/overview">
        <img src="icon.svg" alt="" width={22} />
        quorate
      </a>
      {children}
    </header>
  );
}

interface ToolbarProps {
  /** Gets the fields that are not empty, and the pressed button if it has a name. */
  readonly onSubmit: (fields: Params) => void;
  readonly children: ComponentChildren;
}

export function Toolbar({ onSubmit, children }: ToolbarProps): VNode {
  return (
    <form
      class="card toolbar"
      onSubmit={(event) => {
        event.preventDefault();
        const fields = [...new FormData(event.currentTarget, event.submitter)].filter(([, value]) => value !== '');
        onSubmit(Object.fromEntries(fields) as Params);
      }}
    >
      {children}
    </form>
  );
}

interface FieldProps {
  readonly label: string;
  readonly name: string;
  readonly value: string | undefined;
  readonly placeholder: string;
  readonly isNumber?: boolean;
}

/** Shows `value` whenever that changes. Other redraws leave what the user is typing alone. */
export function Field({ label, name, value = '', placeholder, isNumber = false }: FieldProps): VNode {
  const input = useRef<HTMLInputElement>(null);
  useLayoutEffect(() => void ((input.current as HTMLInputElement).value = value), [value]);
  return (
    <label class="field">
      <span>{label}</span>
      <input
        ref={input}
        class={isNumber ? 'mono short' : 'mono'}
        name={name}
        placeholder={placeholder}
        inputMode={isNumber ? 'numeric' : 'text'}
        autocomplete="off"
        autocapitalize="off"
        spellcheck={false}
      />
    </label>
  );
}

interface CheckProps {
  readonly label: string;
  readonly name: string;
  readonly isChecked: boolean;
  readonly submits?: boolean;
}

export function Check({ label, name, isChecked, submits = false }: CheckProps): VNode {
  const input = useRef<HTMLInputElement>(null);
  useLayoutEffect(() => void ((input.current as HTMLInputElement).checked = isChecked), [isChecked]);
  return (
    <label class="check">
      <span>{label}</span>
      <input
        ref={input}
        type="checkbox"
        name={name}
        value="1"
        onChange={() => submits && input.current?.form?.requestSubmit()}
      />
    </label>
  );
}

/** Where a page begins if its address names no prefix. */
export function firstPrefix(readable: PageProps['readable']): string {
  return readable?.find(({ isPrefix }) => isPrefix)?.key ?? '';
}

interface ReadableProps {
  readonly readable: PageProps['readable'];
  /** false if the page cannot show that part. */
  readonly link: (part: ReadableView) => string | false;
}

/** Offers a user with limited permissions the prefixes and keys that work. */
export function Readable({ readable, link }: ReadableProps): VNode | null {
  if (readable === undefined) return null;
  return (
    <p class="readable muted">
      {readable.length === 0 ? 'This user may read no keys.' : 'This user may read:'}
      {readable.map((part) => {
        const address = link(part);
        return address === false ? (
          <span class="mono">{part.key}</span>
        ) : (
          <a class="mono" href={address}>
            {part.key}
          </a>
        );
      })}
    </p>
  );
}

export function Failure({ error, retry }: { readonly error?: unknown; readonly retry: () => void }): VNode | null {
  if (error === undefined) return null;
  return (
    <div class="bar">
      <span class="error" role="alert">
        {explain(error)}
      </span>
      {!isDenied(error) && <button onClick={retry}>Try again</button>}
    </div>
  );
}

/** The head of a table. The columns in `numbers` are aligned right. */
export function Heads({ names, numbers }: Readonly<Record<'names' | 'numbers', readonly string[]>>): VNode {
  return (
    <thead>
      <tr>
        {names.map((name) => (
          <th class={numbers.includes(name) ? 'number' : undefined}>{name}</th>
        ))}
      </tr>
    </thead>
  );
}

export function ChangeBadge({ isDelete }: { readonly isDelete: boolean }): VNode {
  return isDelete ? <span class="badge delete">DELETE</span> : <span class="badge put">PUT</span>;
}
