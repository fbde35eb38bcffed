/** The system with a sharded `desk`, for the command line. */
import type { System } from 'holdfast/services'
import { declareOffice } from '../office.ts'

export const office: System = declareOffice({ isSharded: true })
