/** The release check sets TEST_LENGTH=full. Without it, campaigns run only a few rounds. */
export const IS_FULL_LENGTH: boolean = process.env['TEST_LENGTH'] === 'full';
