/**
 * A chat with three sites. Each site has its own database and accepts messages even when the others
 * are unreachable.
 *
 * ```text
 *   berlin ~~written, edited~~▶ lima, tokyo
 *   lima   ~~written, edited~~▶ berlin, tokyo
 *   tokyo  ~~written, edited~~▶ berlin, lima
 * ```
 */
import { client, edge, system } from 'holdfast/services'
import { berlin, lima, tokyo } from './contract.ts'
import { siteService } from './site.ts'

export const chat = system('chat', {
  services: [
    siteService(berlin, [lima, tokyo]),
    siteService(lima, [berlin, tokyo]),
    siteService(tokyo, [berlin, lima]),
  ],
  // The public port leads to Berlin, so the README reads from another site's internal port.
  clients: [
    client('reader', {
      uses: [lima, tokyo].map((site) => edge(site, { deadline: '1s', only: ['read'] })),
    }),
  ],
})
