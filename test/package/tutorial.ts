/**
 * Follows `docs/services/tutorial.md` in a new project, block by block.
 *
 * A block that starts with `file: PATH` is written to that file, or applied to it if it is a diff.
 * Shell commands are run, and the comment after a `curl` is its output. The commands of a block
 * below the comment `fails: TEXT` must fail and print that text.
 */
import assert from 'node:assert/strict'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { type Block, blocksOf } from '../repository/docs/page.ts'
import { eventually } from '../support/eventually.ts'
import { type DevServer, type Project, ROOT } from './project.ts'

/** `project` must be the result of the tutorial's first block. */
export async function followTutorial(project: Project): Promise<void> {
  const page = readFileSync(join(ROOT, 'docs/services/tutorial.md'), 'utf8')
  const [create, ...blocks] = blocksOf(page)
  assert.match(create?.text ?? '', /npm run create -- \.\.\/shop --template services --db sql\n/)
  let dev: DevServer | undefined
  try {
    for (const block of blocks.filter(isStep)) {
      const [, failure] = /^fails: (.+)/.exec(block.comment) ?? []
      if (block.info !== 'sh') writeFile(project, block)
      else if (block.text === 'npm run dev\n') dev = await project.dev()
      else if (block.text.startsWith('curl ')) await sendRequests(project, block, dev?.origin)
      else {
        // The tutorial sends no more requests, and each edit would restart the server.
        await dev?.stop()
        if (failure === undefined) await project.run(block.text)
        else
          await assert.rejects(project.run(block.text), (error) => String(error).includes(failure))
      }
    }
  } finally {
    await dev?.stop()
  }
}

/** Output and excerpts of the template are only there to be read. */
function isStep({ info, comment }: Block): boolean {
  return info !== 'text' && !comment.startsWith('excerpt ')
}

function writeFile({ folder }: Project, { info, text, line }: Block): void {
  const [header, name = ''] =
    /^(?:\/\/|--|#) file: (\S+)\n/.exec(text) ?? assert.fail(`Line ${line} names no file.`)
  const path = join(folder, name)
  mkdirSync(dirname(path), { recursive: true })
  const hunks = text.slice(header.length).split(/^@@\n/m)
  writeFileSync(path, info === 'diff' ? hunks.reduce(applyHunk, readFileSync(path, 'utf8')) : text)
}

function applyHunk(file: string, hunk: string): string {
  const before = hunk.replaceAll(/^\+.*\n/gm, '').replaceAll(/^[ -]/gm, '')
  const after = hunk.replaceAll(/^-.*\n/gm, '').replaceAll(/^[ +]/gm, '')
  const parts = file.split(before)
  assert.equal(parts.length, 2, `These lines must occur exactly once:\n${before}`)
  return parts.join(after)
}

/** Repeats each request while the server restarts or a workflow runs. All of them are idempotent. */
async function sendRequests(project: Project, { text }: Block, origin = ''): Promise<void> {
  for (const line of text.replaceAll('\\\n', '').trim().split('\n')) {
    const [command = '', expected] = line.replace('localhost:4000', origin).split(/\s+# /)
    await eventually(async () => assert.equal(await project.run(command), expected), line)
  }
}
