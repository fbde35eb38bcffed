/**
 * Generates starter scenarios for projects that have none. Each template runs as it is and shows
 * where the parts go.
 */
import type { System } from 'holdfast/internal'

/** Returns a template for a declared system. Its workload calls the first command or query. */
export function systemScenarioTemplate({ services }: System): string {
  const [first] = services.flatMap(({ contract }) =>
    Object.values(contract['~contract'].operations).filter(({ kind }) => kind !== 'event'),
  )
  const { contract, name } = first ?? { contract: 'orders', name: 'place' }
  return [
    "import type { Scenario } from 'holdfast-dev/sim'",
    '',
    'export const scenario: Scenario = {',
    '  workload: (w) =>',
    '    w.concurrently(20, async (n) => {',
    `      const body = { n } // the input of ${contract}.${name}`,
    `      await w.request('${contract}', { method: 'POST', path: '/${contract}/${name}', body })`,
    `      // Or, with types: await w.client(${contract}).${name}(body)`,
    '    }),',
    '  finally: {',
    "    // 'nothing is charged twice': async ({ sql }) =>",
    `    //   (await sql('${contract}')\`select id from charges group by id having count(*) > 1\`).length === 0,`,
    '  },',
    '}',
  ].join('\n')
}

/**
 * Returns a template for a program that does not use Holdfast. `schema` is the path of its SQL
 * schema, if known.
 */
export function programScenarioTemplate(name: string, file: string, schema?: string): string {
  return [
    "import type { Scenario } from 'holdfast-dev/sim'",
    '',
    'export const scenario: Scenario = {',
    '  programs: {',
    `    '${name}': {`,
    `      entry: new URL('./${file}', import.meta.url),`,
    `      ${schema === undefined ? '// ' : ''}schema: new URL('./${schema ?? 'schema.sql'}', import.meta.url),`,
    "      // env: { PAYMENTS_URL: 'http://payments' }, // the host is the name of another program",
    '    },',
    '  },',
    '  workload: (w) =>',
    '    w.concurrently(20, async (n) => {',
    `      await w.request('${name}', { method: 'POST', path: '/', body: { n } })`,
    '    }),',
    '  // always: {',
    "  //   'nothing is charged twice': async ({ sql }) =>",
    `  //     (await sql('${name}')\`select id from charges group by id having count(*) > 1\`).length === 0,`,
    '  // },',
    '}',
  ].join('\n')
}
