import { createRequire } from 'node:module'
import type { Coordinator } from '../coordinator.ts'

/** The part of DBOS that is used here: the project is type-checked without its types. */
interface Dbos {
  setConfig(config: object): void
  launch(): Promise<void>
  shutdown(): Promise<void>
  registerWorkflow(run: () => Promise<void>, config: { readonly name: string }): () => Promise<void>
  runStep(run: () => Promise<void>, config: { readonly name: string }): Promise<void>
}

/** A workflow of DBOS with three steps. */
export async function connectDbos(url: string): Promise<Coordinator> {
  const { DBOS } = createRequire(import.meta.url)('@dbos-inc/dbos-sdk') as { readonly DBOS: Dbos }
  DBOS.setConfig({ name: 'bench', systemDatabaseUrl: url, logLevel: 'error' })
  const saga = DBOS.registerWorkflow(
    async () => {
      for (const name of ['one', 'two', 'three']) await DBOS.runStep(async () => {}, { name })
    },
    { name: 'three-steps' },
  )
  await DBOS.launch()
  return { calls: { saga }, close: () => DBOS.shutdown() }
}
