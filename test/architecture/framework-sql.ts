/**
 * The rule that only the runtime knows its own tables and functions.
 */
import { DEV, forbid, isInFolder, isPackageSource, type Rule } from './rule.ts'
import { statementsOf } from './source.ts'

/** Matches `hf.NAME`, also as a regular expression writes it. The schema's name alone is allowed. */
const FRAMEWORK_OBJECT = /(?:\b|(?<=\\[bs]))hf\\*\.[(?:]*[a-z_]+/g

/** The development tools name no table or function of the framework, except in comments. */
export const devNamesNoFrameworkTable: Rule = {
  appliesTo: (source) => isPackageSource(source) && isInFolder(source, [DEV]),
  check: forbid(
    statementsOf,
    FRAMEWORK_OBJECT,
    'export the query from the runtime, or tag the statement with `sqlTag`',
  ),
}
