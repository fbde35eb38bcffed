/** The system that `holdfast doctor` loads. */
import type { System } from 'holdfast/services'
import { createVault } from './vault.ts'

export const vaults: System = createVault('quorum')
