/**
 * Command-line arguments and options that several commands share.
 */

/** The `--json` option. */
export const WITH_JSON = ['--json', 'print JSON'] as const

/** The optional project folder argument. */
export const FOLDER = ['[folder]', 'folder that contains system.ts', '.'] as const
