/**
 * Measures how the map scales to a large system. Usage: `node --conditions=holdfast-src
 * tools/map-scale.ts [file.svg]`.
 *
 * The system has 1,000 services in 24 teams and about 5,000 call edges, most of them within a team.
 * The script prints the CPU time for analysis, text and SVG rendering, and the peak memory. It
 * exits with status 1 if analysis and text take more than 2 s of CPU time, or if memory exceeds 500
 * MB.
 */
import { writeFileSync } from 'node:fs'
import { buildMap, renderSvg, renderText } from '../packages/dev/src/map/index.ts'
import type { System } from '../src/services/model/system.ts'
import { createPrng } from '../packages/dev/src/map/prng.ts'
import { type Plan, buildSystem } from '../test/support/map-systems.ts'

const SERVICES = 1_000
const TEAMS = 24
const CPU_MS_MAX = 2_000
const MEGABYTES_MAX = 500

/**
 * Generates a system in which each service calls up to eight nearby later services, and
 * occasionally a distant one.
 */
function generateSystem(): System {
  const random = createPrng(7)
  const teamOf = (index: number): number => Math.floor((index * TEAMS) / SERVICES)
  const pickLater = (index: number, range: number): number =>
    index + 1 + Math.floor(random() * range)
  const plan: Plan = Object.fromEntries(
    Array.from({ length: SERVICES }, (_, index) => {
      const near = Array.from({ length: 8 }, () => pickLater(index, 24)).filter(
        (each) => teamOf(each) === teamOf(index),
      )
      const far = random() < 0.15 ? [pickLater(index, 120)] : []
      const targets = [...near, ...far].filter((each) => each < SERVICES)
      const service = {
        calls: Object.fromEntries(targets.map((each) => [`s${each}`, { maxAttempts: 2 as const }])),
        subscribesTo: index % 9 === 8 ? [`s${index - 1}`] : [],
        team: `t${teamOf(index)}`,
        ...(index % 10 === 0 ? { route: `GET /s${index}` as const } : {}),
      }
      return [`s${index}`, service]
    }),
  )
  return buildSystem(plan)
}

function cpuMs(since: NodeJS.CpuUsage): number {
  const { user, system } = process.cpuUsage(since)
  return (user + system) / 1_000
}

const system = generateSystem()
const start = process.cpuUsage()
const map = buildMap(system)
const lines = renderText(map)
const textMs = cpuMs(start)
const svg = renderSvg(map)
const totalMs = cpuMs(start)
const megabytes = process.resourceUsage().maxRSS / 1_024

process.stdout.write(
  `${map.graph.services.length} services, ${map.calls.length} calls, ${map.paths.length} paths: ` +
    `analysis and ${lines.length} lines of text ${textMs.toFixed(0)} ms of CPU, ` +
    `SVG ${(totalMs - textMs).toFixed(0)} ms, peak memory ${megabytes.toFixed(0)} MB\n`,
)
const [, , file] = process.argv
if (file !== undefined) writeFileSync(file, svg)
if (textMs > CPU_MS_MAX || megabytes > MEGABYTES_MAX) process.exitCode = 1
