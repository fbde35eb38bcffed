export const HAS_BUG: boolean = process.env['HAS_BUG'] === 'true'
