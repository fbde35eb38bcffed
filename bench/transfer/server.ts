/** The server process of `transfer` and `pooler`. Arguments: the subject's name and the database's URL. */
import { serve } from '../method/child.ts'
import { cpuUs } from '../method/usage.ts'

const [, , name = '', url = ''] = process.argv
const port = name.startsWith('holdfast')
  ? await (
      await import('./holdfast.ts')
    ).startServer(url, name.endsWith('defer') ? 'defer' : 'query')
  : await (await import('./baseline.ts')).startServer(url)

serve({ port: async () => ({ port }), cpu: async () => ({ cpuUs: cpuUs() }) })
