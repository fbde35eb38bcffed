/**
 * Plants the mutant whose place in the list stands in HOLDFAST_MUTANT. `kill.ts` imports it before a test.
 */
import process from 'node:process'
import { mutants } from './mutants.ts'
import { plant } from './plant.ts'

const mutant = mutants[Number(process.env['HOLDFAST_MUTANT'])]
if (mutant === undefined) throw new Error('HOLDFAST_MUTANT names no mutant')
plant(mutant)
