/**
 * The `holdfast kafka` commands. They use only the services' databases.
 */
import { escapeText } from '../../../core/base/errors/escape.ts'
import { HoldfastError } from '../../../core/base/errors/error.ts'
import { authorOf, type AuthorOptions } from '../../../cli/operations/author.ts'
import { runOnEachService, runOnService } from '../../../cli/operations/connect.ts'
import { paint, print, printJson } from '../../../cli/output.ts'
import { loadSystem } from '../../../cli/project/load-system.ts'

/** Prints the topics of each service. Exits with 1 if a partition is stopped. */
export async function runStatus(
  folder: string,
  options: { readonly json?: boolean },
): Promise<void> {
  const found = await runOnEachService(await loadSystem(folder), 'kafka.status')
  const topics = found.flatMap(({ result }) => result)
  if (topics.some(({ problem }) => problem !== null)) process.exitCode = 1
  if (options.json) return printJson({ topics })
  for (const { edge, topic, lag, partitions, acceptedPartitions, problem } of topics) {
    const accepted = partitions === acceptedPartitions ? '' : ` (${acceptedPartitions} accepted)`
    print(escapeText(`${topic}  ${edge}  lag ${lag}  partitions ${partitions}${accepted}`))
    if (problem !== null) print(`  ${paint('red', escapeText(problem))}`)
  }
  if (topics.length === 0) print('no service has used a Kafka topic')
}

/** Lets a service continue on a topic. Exits with 1 if there is nothing to accept. */
export async function runResume(
  name: string,
  topic: string,
  folder: string,
  options: AuthorOptions & { readonly json?: boolean },
): Promise<void> {
  const system = await loadSystem(folder)
  const service = system.services.find((each) => each.name === name)
  if (service === undefined) {
    const fix = `Use one of: ${system.services.map((each) => each.name).join(', ')}.`
    throw new HoldfastError('HF_USAGE', { detail: `there is no service named '${name}'`, fix })
  }
  const result = await runOnService(system, service, 'kafka.resume', {
    topic,
    ...authorOf(options),
  })
  if (!result.isChanged) process.exitCode = 1
  if (options.json) return printJson(result)
  print(
    result.isChanged
      ? `${name} continues on ${topic}`
      : `${name} has nothing to accept on ${topic}. See \`holdfast kafka status\`.`,
  )
}
