/** Finds the name that a misspelt word probably means. */

export function nearestName(word: string, names: readonly string[], editsMax = 2): string | undefined {
  const [nearest] = names
    .filter((name) => Math.abs(name.length - word.length) <= editsMax)
    .map((name) => ({ name, edits: editDistance(word, name) }))
    .filter(({ edits }) => edits <= editsMax && edits < word.length)
    .sort((a, b) => a.edits - b.edits);
  return nearest?.name;
}

/** Levenshtein distance. */
function editDistance(a: string, b: string): number {
  let previous = Array.from({ length: b.length + 1 }, (_, j) => j);
  for (let i = 0; i < a.length; i++) {
    const row = [i + 1];
    for (let j = 0; j < b.length; j++) {
      const substitution = (previous[j] ?? 0) + (a[i] === b[j] ? 0 : 1);
      row.push(Math.min(substitution, (previous[j + 1] ?? 0) + 1, (row[j] ?? 0) + 1));
    }
    previous = row;
  }
  return previous[b.length] ?? 0;
}
