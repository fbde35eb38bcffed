/**
 * Application configuration: a dependency that is parsed from the environment.
 *
 * Invariant: an error names variables but never contains a value. It therefore omits the schema's
 * messages and exceptions, in which several libraries quote the value that they received.
 */
import { escapeText } from '../base/errors/escape.ts'
import { HoldfastError } from '../base/errors/error.ts'
import { type Dependency, dependency, type Environment } from './dependency.ts'
import { describeExpected } from './expected-value.ts'
import { deepFreeze } from './freeze.ts'
import type { Issue, OutputOf, Schema } from './schema.ts'

/**
 * Declares settings that are read from environment variables. List them in a service's
 * `dependencies`, and read them with `use`.
 *
 * The schema receives an object with all the variables as strings, so it must allow unknown keys.
 * An empty variable counts as not set. If the schema rejects the environment, the service fails to
 * start with HF_CONFIG_INVALID, which lists the rejected variables of all configurations and what
 * each expects, without their values. The schema may run more than once.
 *
 * @throws HF_DECLARATION_INVALID if the name is invalid.
 * @example
 * const settings = configuration('shop', z.object({ FEE_CENTS: z.coerce.number().default(30) }))
 */
export function configuration<S extends Schema>(name: string, schema: S): Dependency<OutputOf<S>> {
  const declared = dependency<OutputOf<S>>(name, async ({ env }) => {
    const result = await parse(name, schema, env)
    if ('problem' in result) throw invalidConfiguration([result.problem])
    return deepFreeze(result.value)
  })
  const check = async (env: Environment): Promise<string | undefined> => {
    const result = await parse(name, schema, env)
    return 'problem' in result ? result.problem : undefined
  }
  return Object.freeze({ ...declared, '~check': check })
}

/** Creates the error that reports the problems of one or more configurations. */
export function invalidConfiguration(problems: readonly string[]): HoldfastError {
  return new HoldfastError('HF_CONFIG_INVALID', {
    detail: [...new Set(problems)].join('; '),
    fix: 'Set each listed variable to a value that its schema accepts. Variables are strings, so the schema must convert numbers and booleans. Values are not shown, because they may be secret.',
  })
}

async function parse<S extends Schema>(
  name: string,
  schema: S,
  env: Environment,
): Promise<{ readonly value: OutputOf<S> } | { readonly problem: string }> {
  const variables = Object.fromEntries(
    Object.entries(env).filter(([, value]) => value !== undefined && value !== ''),
  )
  let problems: readonly string[]
  try {
    const result = await schema['~standard'].validate({ ...variables })
    if (result.issues === undefined) return { value: result.value }
    problems = result.issues.map((issue) => describeIssue(schema, issue, variables))
  } catch {
    problems = ['its schema threw an exception']
  }
  return { problem: `configuration '${name}': ${[...new Set(problems)].join('; ')}` }
}

function describeIssue(schema: Schema, issue: Issue, variables: Environment): string {
  const [first] = issue.path ?? []
  if (first === undefined) return 'the schema rejects the environment as a whole'
  const variable = String(typeof first === 'object' ? first.key : first)
  const state = Object.hasOwn(variables, variable) ? 'is invalid' : 'is not set'
  const expected = describeExpected(schema, variable)
  return escapeText(`${variable} ${state}${expected === undefined ? '' : `, expected ${expected}`}`)
}
