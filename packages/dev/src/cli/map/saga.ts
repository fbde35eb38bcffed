/**
 * Implements `holdfast map --saga NAME`, which shows the steps of one saga.
 */
import {
  formatList,
  HoldfastError,
  print,
  printJson,
  type System,
  writeOutputFile,
} from 'holdfast/internal'
import {
  buildGraph,
  type Paint,
  renderSagaMermaid,
  renderSagaSvg,
  renderSagaText,
  sagaJson,
} from '../../map/index.ts'
import type { MapCommandOptions } from './options.ts'

/**
 * Prints the saga with this name. If several services have one, the name must include the service.
 *
 * @throws HF_USAGE (effect none) unless exactly one saga matches.
 */
export async function printSaga(
  system: System,
  name: string,
  { json, mermaid, svg }: MapCommandOptions,
  paint: Paint,
): Promise<void> {
  const { sagas } = buildGraph(system)
  const matching = sagas.filter((each) => each.name === name || each.id === name)
  const [saga] = matching
  if (saga === undefined || matching.length > 1) {
    const ids = (saga === undefined ? sagas : matching).map(({ id }) => id)
    throw new HoldfastError('HF_USAGE', {
      detail: `${system.name} has ${saga === undefined ? 'no' : 'more than one'} saga '${name}'`,
      fix:
        ids.length === 0 ? 'The system has no sagas.' : `Use one of: ${formatList(ids, ', ', 12)}.`,
    })
  }
  if (svg !== undefined) await writeOutputFile(svg, renderSagaSvg(saga))
  if (json) return printJson(sagaJson(saga))
  if (mermaid) return print(renderSagaMermaid(saga).trimEnd())
  if (svg !== undefined) return print(svg)
  for (const line of renderSagaText(saga, paint)) print(line)
}
