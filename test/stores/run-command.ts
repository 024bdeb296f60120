import { runInProcess } from '../../src/cli/testing/run-in-process.ts'
import { serversVariable } from '../support/servers/open-test-stores.ts'

export const dure = (servers: Readonly<Record<string, string>>, line: string, interrupted?: AbortSignal) =>
  runInProcess([...line.split(' '), '--timeout-ms', '60000'], {
    env: { DURE_POSTGRES_SERVERS: serversVariable(servers) },
    ...(interrupted && { interrupted }),
  })
