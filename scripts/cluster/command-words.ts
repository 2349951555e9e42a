/** Splits QUORATE_COMMAND into words. It is either space-separated or a JSON array, whose words may contain spaces. */
export function commandWords(command = ''): string[] {
  if (command.startsWith('[')) return JSON.parse(command) as string[];
  return command.split(' ').filter((word) => word !== '');
}
