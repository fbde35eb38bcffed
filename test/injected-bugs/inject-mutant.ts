/**
 * Injects the mutant whose index is in HOLDFAST_MUTANT. `run-mutants.ts` preloads it before a test.
 */
import process from 'node:process'
import { mutants } from './mutants.ts'
import { injectBug } from './inject.ts'

const mutant = mutants[Number(process.env['HOLDFAST_MUTANT'])]
if (mutant === undefined) throw new Error('HOLDFAST_MUTANT must be the index of a mutant')
injectBug(mutant)
