/**
 * Extracts headings, links, tables and code blocks from Markdown pages.
 */

/** A fenced code block. `info` is the text after the opening backticks. */
export interface Block {
  readonly info: string
  readonly line: number
  readonly text: string
}

/** The fenced code blocks of a page, in order. */
export function blocksOf(page: string): readonly Block[] {
  return [...page.matchAll(/^```([^\n]*)\n([\s\S]*?)^```$/gm)].map((found) => ({
    info: found[1] ?? '',
    line: page.slice(0, found.index).split('\n').length + 1,
    text: found[2] ?? '',
  }))
}

/** The page with its code blanked out, because brackets in code are not links. */
export function proseOf(page: string): string {
  return page
    .replaceAll(/^```[^\n]*\n[\s\S]*?^```$/gm, (block) => block.replaceAll(/[^\n]/g, ''))
    .replaceAll(/`[^`\n]*`/g, (code) => 'c'.repeat(code.length))
}

/** The targets of a page's links and images. */
export function linksOf(page: string): readonly string[] {
  return [...proseOf(page).matchAll(/\]\(([^)\s]+)(?:\s"[^"]*")?\)/g)].map(([, to]) => to ?? '')
}

/** The anchors that GitHub generates for a page's headings. */
export function anchorsOf(page: string): ReadonlySet<string> {
  const fenceless = page.replaceAll(/^```[^\n]*\n[\s\S]*?^```$/gm, '')
  const headings = [...fenceless.matchAll(/^#+ (.+)$/gm)].map(([, heading]) => heading ?? '')
  return new Set(
    headings.map((heading) =>
      heading
        .toLowerCase()
        .replaceAll(/[^\p{L}\p{N} _-]/gu, '')
        .replaceAll(' ', '-'),
    ),
  )
}

/** The sections of a page, keyed by their second-level headings. */
export function sectionsOf(page: string): ReadonlyMap<string, string> {
  const [, ...sections] = page.split(/^## /m)
  return new Map(
    sections.map((section) => {
      const end = section.indexOf('\n')
      return [section.slice(0, end).trim(), section.slice(end + 1)] as const
    }),
  )
}

/** The cells of every table row on a page, excluding header and separator rows. */
export function rowsOf(page: string): readonly (readonly string[])[] {
  const lines = page.split('\n')
  return lines
    .filter(
      (line, index) => line.startsWith('|') && !isSeparator(line) && !isSeparator(lines[index + 1]),
    )
    .map((line) =>
      line
        .slice(1, -1)
        .split('|')
        .map((cell) => cell.trim()),
    )
}

/** True for the separator between a table's header and its rows. */
function isSeparator(line: string | undefined): boolean {
  return /^\|[ :|-]+$/.test(line ?? '')
}

/** The `@example` blocks in a source file, with their line numbers. */
export function examplesOf(source: string): readonly Block[] {
  return [...source.matchAll(/^ *\* @example\n((?: *\* (?!@).*\n| *\*\n)+)/gm)].map((found) => ({
    info: 'ts fragment',
    line: source.slice(0, found.index).split('\n').length + 1,
    text: (found[1] ?? '').replaceAll(/^ *\* ?/gm, ''),
  }))
}
