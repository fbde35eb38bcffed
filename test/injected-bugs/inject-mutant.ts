/**
 * Injects the mutant whose index is in TEST_MUTANT. `run-mutants.ts` preloads it before a test.
 */
import process from 'node:process'
import { mutants } from './mutants.ts'
import { injectBug } from './inject.ts'

const mutant = mutants[Number(process.env['TEST_MUTANT'])]
if (mutant === undefined) throw new Error('TEST_MUTANT must be the index of a mutant')
injectBug(mutant)
