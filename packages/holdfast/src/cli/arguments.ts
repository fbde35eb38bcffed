/**
 * Command-line arguments and options that several commands share.
 */

/** The `--json` option. */
export const JSON_OPTION = ['--json', 'print JSON'] as const

/** The optional project folder argument. */
export const FOLDER_ARGUMENT = ['[folder]', 'folder that contains system.ts', '.'] as const

/** The author of a change that is recorded. */
export const BY_OPTION = [
  '--by <name>',
  'name to record in the history (default: your user name)',
] as const

/** The reason for a change that is recorded. */
export const REASON_OPTION = ['--reason <text>', 'why; recorded in the history'] as const
