/** These options have no default in yargs, so that the arguments show whether they were given. */
export const ROWS_DEFAULT = 50;
export const SINCE_DEFAULT = '1h';
