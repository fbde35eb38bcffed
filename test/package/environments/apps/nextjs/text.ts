/** The test edits this file. */
export const TEXT = 'edit 0'
