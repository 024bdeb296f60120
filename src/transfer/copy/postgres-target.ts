import { Isolation } from '../../cluster/node/backup/isolation.ts'
import { internalSpaceOf, recordConverter } from '../../cluster/node/backup/portable-rows.ts'
import { RESTORED_INDEX_GAP } from '../../cluster/node/backup/seed-directory.ts'
import { PostgresSink } from '../../engines/postgres/copy/postgres-sink.ts'
import { DureError } from '../../foundation/errors.ts'
import { formatError, STORE_FORMAT } from '../../ports/key-value/store-format.ts'
import { idempotencyRecordsLeft, type StoreRecord } from '../../ports/key-value/store-records.ts'
import { Checksum } from './checksum.ts'
import type { Sink, Transfer, Transferred } from './sink.ts'
import type { Survey } from './survey.ts'
import type { PostgresTarget } from './target.ts'

/** The internal key prefixes whose rows are meaningful only to the nodes of a Dure cluster, and not in PostgreSQL. */
const CLUSTER_SPACES: ReadonlySet<string | undefined> = new Set([
  '+user',
  '+first-user',
  '+once-of',
  '+link',
  '+link-state',
  '+linked',
  '+tag',

  '+keyspace',
  '+partitions',
  '+primary',
  '+lost',
  '+copies',
  '+reader',
  '+transaction',
  '+pause',
  '+sealed',
])
const NOTHING = new Uint8Array(0)

interface Obstacle {
  /** The name by which `--omit` selects this data. */
  readonly name: string
  readonly what: string
  readonly advice: string
}

export async function openPostgresTarget(target: PostgresTarget): Promise<Sink> {
  const sink = await PostgresSink.open({ url: target.url, schema: target.schema })
  return {
    check: (survey) => check(survey, target),
    prepare: () => sink.prepare(),
    fill: (transfer) => fill(sink, target, transfer),
    close: () => sink.close(),
  }
}

function obstaclesIn({ spaces, distributedKeyspaces }: Survey): Obstacle[] {
  const found = distributedKeyspaces.map((name) => ({
    name: `keyspace:${name}`,
    what: `the keyspace ${name}, which is split, leaderless or primary`,
    advice: `to keep its keys, first run dure copy --keyspace ${name} --to-keyspace NEW on the source`,
  }))
  const [users, links] = [spaces.get('+user'), spaces.get('+link')]
  if (users) found.push({ name: 'users', what: `users (${users})`, advice: 'use PostgreSQL roles instead' })
  if (links)
    found.push({
      name: 'links',
      what: `links (${links})`,
      advice: 'the keys are copied, but no longer replicated',
    })
  return found
}

function check(survey: Survey, { omit }: PostgresTarget): void {
  if (survey.storeFormat.format > STORE_FORMAT) throw formatError('the source', survey.storeFormat)
  if (survey.spaces.has('+intent')) {
    const advice = 'let the cluster run until it has resolved it, and read the source again'
    throw new DureError(
      'unsupported',
      `the source has an unfinished transaction across partitions: ${advice}`,
    )
  }
  const obstacles = obstaclesIn(survey)
  const names = obstacles.map(({ name }) => name)
  const unknown = omit.find((name) => name !== 'users' && name !== 'links' && !names.includes(name))
  if (unknown !== undefined) {
    const advice =
      names.length > 0 ? `use --omit ${names}` : 'PostgreSQL can hold all of it, so remove --omit'
    throw new DureError(
      'invalid',
      `--omit names ${JSON.stringify(unknown)}, which cannot be omitted from this source: ${advice}`,
    )
  }
  const lines = obstacles
    .filter(({ name }) => !omit.includes(name))
    .map(({ what, advice }) => `  ${what}: ${advice}`)
  if (lines.length === 0) return
  const advice = `Nothing was written. To continue without them, add --omit ${names}`
  throw new DureError('unsupported', ['PostgreSQL cannot hold:', ...lines, advice].join('\n'))
}

async function fill(sink: PostgresSink, target: PostgresTarget, transfer: Transfer): Promise<Transferred> {
  const { purpose, snapshot, survey, signal, onProgress } = transfer
  const { header } = snapshot
  const groups = [header, ...(header.partitions ?? []), ...(header.keyspaces?.primary ?? [])]
  const counter = groups.reduce((highest, { index }) => Math.max(highest, index), 0) + RESTORED_INDEX_GAP
  const isolation = new Isolation(counter, purpose)
  // The sink resumes an interrupted attempt only if that attempt began with the same string. For a restore, the string
  // includes `counter`, because a restore adds rows that have `counter` as their version.
  const resumedRows = await sink.begin(`${purpose === 'copy' ? 'copy' : counter} ${survey.fingerprint}`)
  const [written, found] = [new Checksum(), new Checksum()]
  const recordOf = recordConverter(header.logTimeMs)
  for await (const rows of isolation.isolate(snapshot.chunks())) {
    signal.throwIfAborted()
    const records = rows.flatMap((row) =>
      CLUSTER_SPACES.has(internalSpaceOf(row.key)) ? [] : (recordOf(row) ?? []),
    )
    await sink.write(records)
    addRecords(written, records)
    onProgress('writing', written.rows)
  }
  for await (const records of sink.records()) {
    signal.throwIfAborted()
    addRecords(found, records)
    onProgress('verifying', found.rows)
  }
  try {
    written.requireEqual(found, target.name)
    await transfer.beforeFinish()
  } catch (error) {
    // Discard the written rows only if they failed verification or the source has changed. After any other error, keep
    // them so that the next attempt can resume.
    if (error instanceof DureError && (error.code === 'corrupt' || error.code === 'comparison-failed'))
      await sink.discard()
    throw error
  }
  await sink.finish(counter, survey.storeFormat)
  const leftBehind = [
    ...obstaclesIn(survey).map(({ what }) => what),
    ...idempotencyRecordsLeft(survey.idempotencyRecords),
  ]
  return { verified: found, resumedRows, counter, paused: { ...isolation.paused, links: [] }, leftBehind }
}

function addRecords(checksum: Checksum, records: readonly StoreRecord[]): void {
  for (const record of records) {
    if (record.kind === 'sequence') checksum.add(record.key, NOTHING, record.last)
    // A row's remaining TTL keeps changing, so hash only whether it has one. A TTL is encoded by negating the version.
    else checksum.add(record.key, record.value, record.ttlMs === undefined ? record.version : -record.version)
  }
}
