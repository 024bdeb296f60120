import { postgres } from '../../../engines/postgres/postgres.ts'
import type { KeyValueStore } from '../../../ports/key-value/key-value-store.ts'
import { testPostgres } from '../postgres/test-postgres.ts'
import { checkSqlOptions, replacingPostgres, sqlUnderTest } from './sql-under-test.ts'
import type { EngineOptions, TestedEngine } from './tested-engine.ts'

/**
 * Starts PostgreSQL as the engine under test: either one server, or a primary whose commits wait for one of its
 * replicas.
 */
export async function openPostgres(options: EngineOptions): Promise<TestedEngine> {
  checkSqlOptions(options)
  const { nodes, workers, directory } = options
  const servers = await testPostgres({ replicas: nodes - 1, synchronous: nodes > 1, logDirectory: directory })
  const [url, ...replicas] = servers.urls as [string, ...string[]]
  const stores: KeyValueStore[] = []
  const close = async (): Promise<void> => {
    await Promise.allSettled(stores.map((store) => store.close({ timeoutMs: 0 })))
    await servers.close()
  }
  try {
    for (let worker = 0; worker < workers; worker++) {
      stores.push(await postgres({ url, replicas }).open())
    }
  } catch (error) {
    await close()
    throw error
  }
  return {
    ...sqlUnderTest(servers, directory, replacingPostgres(servers, 'kill')),
    storeOf: (worker) => stores[worker]!,
    close,
  }
}
