import { replace } from 'holdfast'
import { courier } from './jobs.ts'

export const scenario = { replacements: [replace(courier, () => ({ ship: async () => {} }))] }
