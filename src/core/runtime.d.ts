/** The deterministic parts of Node that the core may use. Only tsconfig.core.json reads this file, in place of Node's types. */
declare class TextEncoder {
  encode(text: string): Uint8Array;
}

declare class TextDecoder {
  constructor(encoding: 'utf-8', options: { ignoreBOM: boolean });
  decode(bytes: Uint8Array): string;
}

declare module 'node:zlib' {
  export function inflateRawSync(stream: Uint8Array, options: { maxOutputLength: number }): Uint8Array;
}
