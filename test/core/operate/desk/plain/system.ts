/** The system with a plain `desk`, for the command line. */
import type { System } from 'holdfast/services'
import { declareOffice } from '../office.ts'

export const office: System = declareOffice({ isSharded: false })
