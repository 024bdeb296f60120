import { checkMigration } from '../../app/migrate-store.ts'
import { PostgresMigrationTarget } from '../../engines/postgres/migrate.ts'
import { schemasOf } from '../../engines/postgres/schema/store-schemas.ts'
import { StoreHome } from '../../engines/postgres/stores/store-home.ts'
import { DureError } from '../../foundation/errors.ts'
import type { CallOptions } from '../../ports/key-value/key-value-store.ts'
import { STORE_FORMAT, type StoredFormat } from '../../ports/key-value/store-format.ts'
import { type CommandContext, say, writeJson } from '../command-context.ts'
import { type FoundStores, findStores, requireStore } from '../stores/find-stores.ts'
import { serversOf } from '../stores/servers.ts'
import { callOf, type MigrateOptions, outcomeOf, runMigration } from './run-migration.ts'

/**
 * `dure migrate` for the stores of `openStores`, or for the one that `--store` selects. It changes no store unless all
 * can be migrated. Kept copies stay as they are, so one that is reopened needs another run.
 */
export async function migrateStores(context: CommandContext, options: MigrateOptions): Promise<void> {
  const { shell } = context
  const { role, storeNumber } = options
  const env = { ...shell.env, ...(options.schema !== undefined && { DURE_POSTGRES_SCHEMA: options.schema }) }
  await using found = await findStores(serversOf(env, options, 'migrate'))
  if (storeNumber !== undefined) requireStore(found, storeNumber)
  const numbers = storeNumber === undefined ? [...Array(found.count).keys()] : [storeNumber]
  const call = callOf(context, options)
  const stores = []
  for (const [store, before] of await checkAll(found, numbers, call)) {
    await using target = targetOf(found, store)
    await runMigration(context, options, target)
    if (role !== undefined) await target.grant(role, call)
    stores.push({ store, before: before.format, format: STORE_FORMAT })
    if (!options.json) say(context, outcomeOf(context, `store ${store}`, before))
  }
  if (options.json) await writeJson(context, { stores })
}

const targetOf = ({ directory, survey, schema }: FoundStores, store: number): PostgresMigrationTarget =>
  new PostgresMigrationTarget([new StoreHome(directory, store, survey)], schemasOf(schema, store).schema)

/** Returns the format of each store, or throws one error that lists every store that cannot be migrated. */
async function checkAll(
  found: FoundStores,
  numbers: readonly number[],
  call: CallOptions,
): Promise<Map<number, StoredFormat>> {
  const formats = new Map<number, StoredFormat>()
  const errors: DureError[] = []
  for (const store of numbers) {
    try {
      const { state, problem } = found.survey.statusOf(store)
      if (state !== 'open') throw new DureError('unavailable', problem!)
      await using target = targetOf(found, store)
      // The target of a store that has lost its schema throws.
      formats.set(store, (await checkMigration(target, `store ${store}`, call))!)
    } catch (error) {
      if (!(error instanceof DureError) || error.code === 'aborted') throw error
      errors.push(error)
    }
  }
  const [first] = errors
  if (first === undefined) return formats
  const lines = errors.map(({ message }) => `  ${message}`)
  throw new DureError(first.code, ['no store was migrated:', ...lines].join('\n'), { cause: first })
}
