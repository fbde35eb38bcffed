/**
 * Implements `holdfast map --workflow NAME`, which shows the steps of one workflow.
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
  renderWorkflowMermaid,
  renderWorkflowSvg,
  renderWorkflowText,
  workflowJson,
} from '../../map/index.ts'
import type { MapCommandOptions } from './options.ts'

/**
 * Prints the workflow with this name. If several services have one, the name must include the service.
 *
 * @throws HF_USAGE (effect none) unless exactly one workflow matches.
 */
export async function printWorkflow(
  system: System,
  name: string,
  { json, mermaid, svg }: MapCommandOptions,
  paint: Paint,
): Promise<void> {
  const { workflows } = buildGraph(system)
  const matching = workflows.filter((each) => each.name === name || each.id === name)
  const [workflow] = matching
  if (workflow === undefined || matching.length > 1) {
    const ids = (workflow === undefined ? workflows : matching).map(({ id }) => id)
    throw new HoldfastError('HF_USAGE', {
      detail: `${system.name} has ${workflow === undefined ? 'no' : 'more than one'} workflow '${name}'`,
      fix:
        ids.length === 0
          ? 'The system has no workflows.'
          : `Use one of: ${formatList(ids, ', ', 12)}.`,
    })
  }
  if (svg !== undefined) await writeOutputFile(svg, renderWorkflowSvg(workflow))
  if (json) return printJson(workflowJson(workflow))
  if (mermaid) return print(renderWorkflowMermaid(workflow).trimEnd())
  if (svg !== undefined) return print(svg)
  for (const line of renderWorkflowText(workflow, paint)) print(line)
}
