import { DureError } from '../../../foundation/errors.ts'
import { formatError, isCurrentFormat } from '../../../ports/key-value/store-format.ts'
import {
  idempotencyRecordsLeft,
  type RecordSnapshot,
  type RecordSource,
} from '../../../ports/key-value/store-records.ts'
import { UNFINISHED_FORMAT } from '../schema/format.ts'
import { storedFormatOf } from '../schema/stored-format.ts'
import { CopySession, type SchemaAddress } from './copy-session.ts'
import { unfinishedCopy } from './unfinished-copy.ts'

/**
 * Opens a schema as the source of a copy, and reads it in one repeatable-read transaction. Before
 * reading, it applies the pending writes in the table `staged`; it changes nothing else.
 */
export async function openPostgresSource(address: SchemaAddress): Promise<RecordSource> {
  const session = await CopySession.open(address)
  let isInTransaction = false
  return {
    async snapshot() {
      if (isInTransaction) await session.query('rollback')
      await requireStore(session)
      // The table `staged` holds writes that SQL transactions have committed but no client has applied yet. An empty
      // commit applies them, so that the copy includes them.
      if ((await session.count('staged')) > 0)
        await session.query(`select ${session.schema}.commit(gen_random_uuid(), 1, '[]')`)
      await session.query('begin isolation level repeatable read read only')
      isInTransaction = true
      return snapshotOf(session)
    },
    close: () => session.close(),
  }
}

async function requireStore(session: CopySession): Promise<void> {
  const { name, schema } = session
  if (!(await session.hasTable('state')))
    throw new DureError('invalid', `there is no Dure store in ${name}: check the database and --from-schema`)
  const format = await session.number(`select format from ${schema}.state`)
  if (format === UNFINISHED_FORMAT) throw new DureError('data-directory', unfinishedCopy(name))
  if (!isCurrentFormat(storedFormatOf(format))) throw formatError(name, storedFormatOf(format))
}

async function snapshotOf(session: CopySession): Promise<RecordSnapshot> {
  const { schema } = session
  const failures = await session.count('staged_failure')
  return {
    // The highest version or fencing token issued so far. Versions are commit numbers, and fencing tokens are lease
    // ids.
    counter: await session.number(
      `select greatest(commits, pg_sequence_last_value('${schema}.lease_id_seq')) from ${schema}.state`,
    ),
    activity: await activityIn(session),
    leftBehind: [
      ...idempotencyRecordsLeft(await session.count('answer', 'committed and due > now()')),
      ...(failures > 0 ? [`${failures} writes that could not be applied, in ${schema}.staged_failure`] : []),
    ],
    records: () => session.records('(due is null or due > now())'),
  }
}

/** Returns a description of each sign that applications are still using the schema, such as live leases. */
async function activityIn(session: CopySession): Promise<string[]> {
  const leases = await session.count('lease', 'due > now()')
  const expirers = await session.count('expirer', 'due > now()')
  // Count the open transactions, including prepared ones, that have written to the table `staged`.
  const staging = await session.number(
    `select count(*) from pg_locks where relation = to_regclass($1) and mode = 'RowExclusiveLock'
      and database = (select oid from pg_database where datname = current_database())`,
    [`${session.schema}.staged`],
  )
  return [
    ...(leases > 0 ? [`live leases: ${leases}`] : []),
    ...(expirers > 0 ? ['a connected client'] : []),
    ...(staging + (await session.count('staged')) > 0 ? ['SQL transactions that add jobs or events'] : []),
  ]
}
