/** The previous release never has the bug. */
process.env['HAS_BUG'] = 'false'
export const { publish } = await import('./jobs.ts')
