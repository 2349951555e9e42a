/** Parses the times that `date` prints. Date.parse is not used, because it turns 30 February into 2 March. */

const MONTHS = ['jan', 'feb', 'mar', 'apr', 'may', 'jun', 'jul', 'aug', 'sep', 'oct', 'nov', 'dec'];
const WEEKDAY = '(?:mon|tue|wed|thu|fri|sat|sun)';
const CLOCK = String.raw`(?<hour>\d\d)(?::(?<minute>\d\d)(?::(?<second>\d\d)(?:[.,](?<fraction>\d+))?)?)?`;
/** Required, so that the text means the same on every machine. Abbreviations such as IST are ambiguous. */
const ZONE = String.raw`(?:Z|UTC|GMT|(?<sign>[+-])(?<zoneHours>\d\d)(?::?(?<zoneMinutes>\d\d))?)`;
const FORMATS = [
  // RFC 3339, date -I, date '+%F %T %z'
  String.raw`(?<year>\d{4})-(?<month>\d\d)-(?<day>\d\d)[T ]${CLOCK} ?${ZONE}`,
  // date -R
  String.raw`${WEEKDAY}, (?<day>\d\d?) (?<month>[a-z]{3}) (?<year>\d{4}) ${CLOCK} ${ZONE}`,
  // date -u
  String.raw`${WEEKDAY} (?<month>[a-z]{3}) +(?<day>\d\d?) ${CLOCK}(?: (?<half>[AP]M))? ${ZONE} (?<year>\d{4})`,
].map((format) => new RegExp(`^${format}$`, 'i'));

/** Returns milliseconds since 1970, rounded down, or undefined if the text is not an existing time with a zone. */
export function parseTimeMs(text: string): number | undefined {
  const fields = FORMATS.map((format) => format.exec(text.trim())?.groups).find((groups) => groups !== undefined);
  if (fields === undefined) return undefined;
  const field = (name: string): number => Number(fields[name] ?? 0);
  const month = Number.isNaN(field('month'))
    ? MONTHS.indexOf(fields['month']?.toLowerCase() ?? '')
    : field('month') - 1;
  const date = new Date(0);
  date.setUTCFullYear(field('year'), month, field('day'));
  if (date.getUTCMonth() !== month || date.getUTCDate() !== field('day')) return undefined;

  const half = fields['half']?.toUpperCase();
  if (half !== undefined && (field('hour') < 1 || field('hour') > 12)) return undefined;
  const hour = half === undefined ? field('hour') : (field('hour') % 12) + (half === 'PM' ? 12 : 0);
  const fractionMs = Number((fields['fraction'] ?? '').padEnd(3, '0').slice(0, 3));
  const clockMs = ((hour * 60 + field('minute')) * 60 + field('second')) * 1000 + fractionMs;
  // ISO 8601 permits 24:00:00 for the end of a day.
  if (clockMs > 86_400_000 || field('minute') > 59 || field('second') > 59) return undefined;

  if (field('zoneHours') > 23 || field('zoneMinutes') > 59) return undefined;
  const offsetMs = (fields['sign'] === '-' ? -1 : 1) * (field('zoneHours') * 60 + field('zoneMinutes')) * 60_000;
  return date.getTime() + clockMs - offsetMs;
}
