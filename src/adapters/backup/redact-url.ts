/** Implemented in base, because the configuration and the HTTP handlers need it too. */
export { redactUrl } from '#core/base/redact-url.ts';
