/**
 * Prints a failing program as TypeScript-like text, with its ledger.
 */
import type { Violation } from './checks.ts'
import { directStepOf } from './interpreter.ts'
import type { Line } from './ledger.ts'
import {
  type Block,
  isKeptEffect,
  isSingle,
  keepsChildren,
  nameStatements,
  type Run,
  type Statement,
} from './program.ts'

const indent = (lines: readonly string[]): string =>
  lines.length === 0 ? '' : `\n${lines.join('\n').replaceAll(/^/gm, '  ')}\n`

function printCycle(cycle: Block): string[] {
  const nameOf = nameStatements(cycle)
  const braces = (block: Block): string => `{${indent(block.map(print))}}`
  const promiseOf = (step: Statement): string => print(step).replace('await ', '')
  function print(each: Statement): string {
    const name = nameOf(each)
    if ('branches' in each) {
      const branches = each.branches.map((branch) => {
        const direct = directStepOf(each, branch)
        return direct ? `${promiseOf(direct)},` : `(async () => ${braces(branch)})(),`
      })
      return `await Promise.${each.kind}([${indent(branches)}])`
    }
    if ('runs' in each) {
      const options = printOptions(
        keepsChildren(each) && 'compensate: false',
        each.maxFailures > 0 && `maxFailures: ${each.maxFailures}`,
      )
      return `await w.${each.kind}('${name}', ${each.runs.map(printRun).join(', ')}${options})`
    }
    switch (each.kind) {
      case 'effect': {
        const { via, role, script, undoScript, isLarge } = each
        const method = {
          step: via,
          transaction: via,
          call: via,
          'single attempt': 'step',
          'vendor call': 'call',
          job: 'child',
          'refunding job': 'child',
          'single job': 'child',
        }[via]
        const options = printOptions(
          role === 'payout' && 'pivot: true',
          role === 'debit' &&
            `compensate: ${via === 'vendor call' ? 'refund' : 'undo'}(${undoScript.join(', ')})`,
          isKeptEffect(each) && 'compensate: false',
          each.isFinal === true && 'final: true',
          each.failsOnError === true && 'catch: fail',
          isSingle(each) && 'retry: { maxAttempts: 1 }',
          via.endsWith(' job') && 'onFailed: refund',
        )
        return `await w.${method}('${name}', ${isLarge ? 'largeResult' : 'bank'}(${script.join(', ')})${options})`
      }
      case 'sleep':
        return `await w.sleep('${name}', '${each.seconds}s')`
      case 'wait': {
        const options = printOptions(
          `timeout: '${each.seconds}s'`,
          each.isOddOnly ? 'match: isOdd' : 'match: () => true',
        )
        return `await w.wait('${name}', '${each.type}'${options})`
      }
      case 'try':
        return `try ${braces(each.body)} catch ${braces(each.handler)}`
      case 'wrap':
        return `try ${braces(each.body)} catch (cause) { throw new Error('', { cause }) }`
      case 'later':
        return [
          `const ${name} = ${promiseOf(each.step)}`,
          ...each.body.map(print),
          `await ${name}`,
        ].join('\n')
      case 'change':
        return (
          `if (${each.isUnguarded ? 'release === 2 || ' : ''}release > 1 && w.since('${name}')) ` +
          `${braces(each.added)} else ${braces(each.removed)}`
        )
      case 'abort':
        break
    }
    return `w.abort('rejected')`
  }
  return cycle.map(print)
}

function printOptions(...options: (string | false)[]): string {
  return options.some(Boolean) ? `, { ${options.filter(Boolean).join(', ')} }` : ''
}

function printRun({ workflow, cycles }: Run): string {
  const lines = cycles.flatMap((each, index) =>
    index === cycles.length - 1
      ? printCycle(each)
      : `if (cycle === ${index}) {${indent([...printCycle(each), 'return w.again()'])}}`,
  )
  return `${workflow}(async (w) => {${indent(lines)}})`
}

function printLine(line: Line): string {
  const text =
    line.kind === 'request'
      ? `${line.action} ${line.path} ${line.outcome}${line.hasResponse ? '' : ', no response'} ` +
        `(${line.key?.slice(-6) ?? 'transaction'})`
      : `${line.kind} ${line.path} ${line.value}`
  return `${line.number} at ${Math.round(line.atMs / 1_000)}s: ${text}`.trimEnd()
}

/** Returns the report of a violation. */
export function printViolation({ rule, detail, ledger }: Violation): string {
  const endings = [...ledger.endings].map(
    ([path, { status, failure }]) => `${path} is ${status}. ${failure?.message ?? ''}`,
  )
  const lines = indent([...ledger.lines.map(printLine), ...endings])
  const { run, isJob, way } = ledger.program
  const circumstances = `${isJob ? 'The job is enqueued by itself. ' : ''}Repairs use the ${way}.`
  return `Broken rule: ${rule}\n${detail}\n\n${printRun(run)}\n${circumstances}\n\nLedger:${lines}`.replaceAll(
    ledger.root,
    'run',
  )
}
