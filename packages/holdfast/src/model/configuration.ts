/**
 * Application configuration: a dependency that is parsed from the environment.
 *
 * Invariant: an error names variables but never contains a value. It therefore omits the schema's
 * messages and exceptions, in which several libraries quote the value that they received.
 */
import { escapeText, HoldfastError } from '../errors/index.ts'
import { type Dependency, dependency, type Environment } from './dependency.ts'
import { deepFreeze } from './freeze.ts'
import type { Issue, OutputOf, Schema } from './schema.ts'

/**
 * Declares settings that are read from environment variables. List them in a service's
 * `dependencies`, and read them with `use`.
 *
 * The schema receives an object with all the variables as strings, so it must allow unknown keys.
 * An empty variable counts as not set. If the schema rejects the environment, the service fails to
 * start with HF_CONFIG_INVALID, which lists the variables without their values.
 *
 * @throws HF_DECLARATION_INVALID if the name is invalid.
 * @example
 * const settings = configuration('shop', z.object({ FEE_CENTS: z.coerce.number().default(30) }))
 */
export function configuration<S extends Schema>(name: string, schema: S): Dependency<OutputOf<S>> {
  return dependency<OutputOf<S>>(name, async ({ env }) => {
    const variables = Object.fromEntries(
      Object.entries(env).filter(([, value]) => value !== undefined && value !== ''),
    )
    let problems: readonly string[]
    try {
      const result = await schema['~standard'].validate({ ...variables })
      if (result.issues === undefined) return deepFreeze(result.value)
      problems = result.issues.map((issue) => describeIssue(issue, variables))
    } catch {
      problems = ['its schema threw an exception']
    }
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: `configuration '${name}': ${[...new Set(problems)].join('; ')}`,
      fix: 'Set each listed variable to a value that the schema accepts. Values are not shown, because they may be secret.',
    })
  })
}

function describeIssue({ path: [first] = [] }: Issue, variables: Environment): string {
  if (first === undefined) return 'the schema rejects the environment as a whole'
  const variable = String(typeof first === 'object' ? first.key : first)
  return `${escapeText(variable)} ${Object.hasOwn(variables, variable) ? 'is invalid' : 'is not set'}`
}
