import { replace } from 'holdfast'
import type { Scenario } from 'holdfast-dev/sim'
import { bank } from './jobs.ts'

export const scenario: Scenario = {
  replacements: [
    replace(bank, () => ({ pay: () => new Promise<void>((resolve) => setTimeout(resolve, 200)) })),
  ],
}
