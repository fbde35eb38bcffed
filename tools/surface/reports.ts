/**
 * Generates two reports, so that changes show in a diff. `surface.txt` has the names that users can depend on, and
 * `signatures.txt` their declarations.
 */
import { globSync } from 'node:fs'
import { loadSources } from '../compiler.ts'
import { readSections } from './sections.ts'
import { readSignatures } from './signatures.ts'

/** A report's path from the repository's root, and the text that it should have. */
export interface Report {
  readonly file: string
  readonly text: string
}

/** Reads the sources. The working directory must be the repository. */
export async function generateReports(): Promise<readonly Report[]> {
  const exclude = ['**/*.test.ts', 'packages/console/**']
  const program = loadSources(globSync('{src,packages/*/src}/**/*.ts', { exclude }).toSorted())
  const sections = Object.entries(await readSections(program)).map(([title, names]) => {
    const lines = [...new Set(names)].toSorted()
    return [`## ${title} (${lines.length})`, ...lines].join('\n')
  })
  return [toReport('surface', sections), toReport('signatures', readSignatures(program))]
}

function toReport(subject: string, blocks: readonly string[]): Report {
  const header = `# The public ${subject} of Holdfast. Do not edit: \`npm run surface\` writes this file.`
  return { file: `tools/surface/${subject}.txt`, text: `${[header, ...blocks].join('\n\n')}\n` }
}
