/**
 * Refuses a database URL that misspells a parameter which names its environment. `pg` ignores unknown parameters, so a
 * preview would run production's jobs.
 */
import { editDistance } from '../base/edit-distance.ts'
import { HoldfastError } from '../base/errors/error.ts'

const NAMES = ['schema', 'options']

/** An error repeats no part of the URL. @throws HF_CONFIG_INVALID (effect none) */
export function assertParameterSpelling(url: string): void {
  const query = /\?([^#]*)/.exec(url)?.[1] ?? ''
  const parameters = new URLSearchParams(query)
  const given = [...parameters.keys()].map((name) => name.toLowerCase())
  for (const wanted of NAMES.filter((name) => !parameters.has(name)))
    if (query.includes(`?${wanted}=`) || given.some((name) => editDistance(name, wanted) <= 2))
      throw new HoldfastError('HF_CONFIG_INVALID', {
        detail: `the database URL misspells \`${wanted}\`, so that parameter would be ignored`,
        fix: `Write \`?${wanted}=\`, or \`&${wanted}=\` after another parameter.`,
      })
}
