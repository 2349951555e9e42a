/**
 * Whether the command was started with SIGHUP ignored, as by nohup. Node resets that disposition before any script
 * runs, so the launchers pass it on in a variable.
 */
export function ignoresHangup(): boolean {
  return (process.env['QUORATE_NOHUP'] ?? '') !== '';
}
