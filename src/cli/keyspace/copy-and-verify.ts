import { createHash } from 'node:crypto'
import { keyspaceExists } from '../../blocks/keyspace/admin.ts'
import { settingsOf } from '../../blocks/keyspace/create-keyspace.ts'
import { text } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import { counted, formatCount } from '../../foundation/text/counted.ts'
import { IndexKeys } from '../../ports/key-value/change-marks.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { limits, refuseArgument } from '../../ports/key-value/limits.ts'
import { printable } from '../../terminal/style.ts'
import { type CommandContext, say, writeJson } from '../command-context.ts'
import { checkIndexes } from '../index/index-checks.ts'
import type { GlobalOptions } from '../options.ts'
import { Progress } from '../output/progress.ts'
import { sayWarning } from '../removal.ts'
import { describeSettings } from './describe-settings.ts'
import {
  convert,
  type Entry,
  missingParts,
  type Side,
  shapeOf,
  ttlMsOf,
  writeEntry,
} from './keyspace-entries.ts'
import { readExpiries } from './keyspace-expiries.ts'
import { convertedOrKept, pairs } from './pair-entries.ts'

const CONCURRENT_WRITES = 64
/** On an engine that commits one key at a time. They may run one after another, and each has the call's timeout. */
const CONCURRENT_SINGLE_KEY_WRITES = 16
const NAMED_MAX = 5
/** A key's copy in the target keyspace is expected to expire at most this long after the original key. */
const EXPIRY_LAG_MS_MAX = 60_000
const NO_DEADLINES: ReadonlyMap<string, number> = new Map()

export interface KeyspaceCopyOptions extends GlobalOptions {
  readonly dropTtls?: boolean
  readonly allowDuplicates?: boolean
}

/** The keyspace `from` of `store` is copied to the keyspace `to` of `targetStore`, which may be the same store. */
interface KeyspaceCopy {
  readonly store: KeyValueStore
  readonly targetStore: KeyValueStore
  readonly from: string
  readonly to: string
}

/** The number of keys and their SHA-256 checksum. */
class Digest {
  keys = 0
  readonly #hash = createHash('sha256')

  /** Adds a key to the digest. A key with a TTL may expire at any time, so it is counted but not checksummed. */
  add({ key, parts }: Entry, ttlMs: number | undefined): void {
    this.keys++
    if (ttlMs !== undefined) return
    this.#hash.update(`${parts.length} `)
    for (const bytes of [key, ...parts]) this.#hash.update(`${bytes.length} `).update(bytes)
  }

  get checksum(): string {
    return this.#hash.copy().digest('hex')
  }
}

/** Copies a keyspace, verifies the copy, and reports the result. */
export async function copyAndVerify(
  context: CommandContext,
  { store, targetStore, from, to }: KeyspaceCopy,
  options: KeyspaceCopyOptions,
): Promise<void> {
  const call = { timeoutMs: options.timeoutMs, signal: context.shell.interrupted }
  if (!(await keyspaceExists(store, from, call)))
    refuseArgument(`the keyspace ${from} has no keys and no settings`, 'check its name')
  const [before, after] = [await settingsOf(store, from, call), await settingsOf(targetStore, to, call)]
  const own = shapeOf(before) === 'value' ? await readExpiries(store, from, call) : undefined
  const other = await readExpiries(targetStore, to, call)
  const deadlinesMs = own === undefined || options.dropTtls ? NO_DEADLINES : own.deadlinesMs
  if (shapeOf(after) !== 'value' && deadlinesMs?.size) {
    refuseArgument(
      `${from} has ${counted(deadlinesMs.size, 'key')} with a TTL, but the siblings, counters or sets of ${to} cannot expire`,
      'copy into another kind of keyspace, or make the keys permanent with --drop-ttls. Nothing was written',
    )
  }
  // A lease belongs to a running process, so nothing would ever remove a copy of its keys.
  const skippedKeys = own?.leasedKeys ?? new Set<string>()
  const source = { store, name: from, shape: shapeOf(before), call, deadlinesMs, skippedKeys }
  const target = {
    store: targetStore,
    name: to,
    shape: shapeOf(after),
    call,
    deadlinesMs: other.deadlinesMs,
  }
  const indexAdvice =
    targetStore.guarantees.commit === 'key'
      ? 'the target store has no indexes'
      : `declare them for ${to}, which must be an ordinary keyspace for that`
  await checkIndexes(targetStore, to, { ...call, allowDuplicates: options.allowDuplicates })
  const hasIndexes = (await store.get(new IndexKeys(from).definitions, call)).exists
  const warnings = hasIndexes ? [`the indexes of ${from} are not copied: ${indexAdvice}`] : []
  const planned = await survey(source, target)
  if (!options.json) {
    const kind = after === undefined ? 'an ordinary keyspace' : describeSettings(after)
    const where = targetStore === store ? kind : `on ${targetStore.guarantees.engine}`
    say(context, `copying ${counted(planned.keys, 'key')} from ${from} to ${to} (${where})`)
  }
  // Print the warnings even with --json, because the JSON result appears only after the writes.
  for (const warning of warnings) sayWarning(context, warning)
  const progress = new Progress(context.shell.stderr)
  const { written, expiring } = await transfer(source, target, (done) => {
    if (!options.json) progress.update(() => `${formatCount(done)} of ${counted(planned.keys, 'key')}`)
  }).finally(() => progress.abandon())
  await verify(source, target, planned)
  const { keys, checksum } = planned
  const leased = skippedKeys.size
  if (options.json)
    return writeJson(context, { from, to, keys, written, expiring, leased, checksum, warnings })
  const resumed = written < keys ? `, of which ${formatCount(keys - written)} were there already` : ''
  say(
    context,
    `${context.styles.stderr('good', 'done')}  ${to} has ${counted(keys, 'key')}${resumed}; count and checksum match`,
  )
  if (expiring > 0) say(context, `      ${counted(expiring, 'key')} kept the remaining TTL`)
  if (leased > 0) say(context, `      left out ${counted(leased, 'key')} on a lease`)
  if (targetStore === store)
    say(context, `      when your programs use ${to}, remove the original: dure keyspace delete ${from}`)
}

/** The command that empties the target. With the flags of the source, it would delete the original keys instead. */
const clearing = (source: Side, target: Side): string =>
  `dure keyspace clear ${target.name}${source.store === target.store ? '' : ' --cassandra ADDRESS (the address of --to)'}`

const named = ({ key }: Entry): string => JSON.stringify(printable(text(key)))

/**
 * Checks, before anything is written, that the target keyspace can hold every source key and that its current data is a
 * subset of the source. An interrupted copy leaves such a subset, so it can be resumed without stored progress.
 */
async function survey(source: Side, target: Side): Promise<Digest> {
  const digest = new Digest()
  const misfits: string[] = []
  let misfitCount = 0
  for await (const [own, other] of pairs(source, target)) {
    // Ignore a key that exists only in the target and is about to expire: an interrupted run copied it, and the source
    // key has expired since.
    if (own === undefined && (ttlMsOf(target, other!) ?? Number.POSITIVE_INFINITY) < EXPIRY_LAG_MS_MAX)
      continue
    const entry = own && convert(own, target)
    if (typeof entry === 'string') {
      if (misfitCount++ < NAMED_MAX) misfits.push(`${named(own!)} ${entry}`)
    } else if (other !== undefined && (entry === undefined || missingParts(other, entry).length > 0)) {
      refuseArgument(
        `the keyspace ${target.name} is not empty: its key ${named(other)} is not a copy from ${source.name}`,
        `choose another name, or empty it with ${clearing(source, target)}. Nothing was written`,
      )
    } else digest.add(entry!, ttlMsOf(source, own!))
  }
  if (misfitCount === 0) return digest
  const more = misfitCount > NAMED_MAX ? '; …' : ''
  return refuseArgument(
    `the keyspace ${target.name} cannot hold ${counted(misfitCount, 'key')} of ${source.name} (${misfits.join('; ')}${more})`,
    'change or delete those keys, or copy into another kind of keyspace. Nothing was written',
  )
}

/** Writes the keys that the target lacks. Returns how many keys were written, and how many keys have a TTL. */
async function transfer(
  source: Side,
  target: Side,
  report: (done: number) => void,
): Promise<{ readonly written: number; readonly expiring: number }> {
  const batch: Entry[] = []
  const batchKeys =
    target.store.guarantees.commit === 'key' ? CONCURRENT_SINGLE_KEY_WRITES : CONCURRENT_WRITES
  let [done, written, expiring] = [0, 0, 0]
  const flush = async (): Promise<void> => {
    const results = await Promise.allSettled(
      batch.splice(0).map((entry) => writeEntry(target, entry, ttlMsOf(source, entry))),
    )
    for (const result of results) if (result.status === 'rejected') throw result.reason
    written += results.length
  }
  try {
    for await (const [own, other] of pairs(source, target)) {
      const entry = own && convert(own, target)
      // The source or target keyspace has changed since `survey` checked them. Skip the key; the final verification of
      // the copy reports the difference.
      if (entry === undefined || typeof entry === 'string') continue
      const expires = ttlMsOf(source, entry) !== undefined
      if (expires) expiring++
      // Always write a key that has a TTL, even if the target has it: the TTL may have been renewed since an earlier
      // run copied the key.
      const hasTtl = expires || (other !== undefined && ttlMsOf(target, other) !== undefined)
      if (hasTtl || other === undefined || missingParts(entry, other).length > 0) batch.push(entry)
      if (batch.length === batchKeys) await flush()
      report(++done)
    }
    await flush()
  } catch (error) {
    if (!(error instanceof DureError)) throw error
    const message = `the copy into ${target.name} is incomplete, and the same command resumes it: ${error.message}`
    throw new DureError(error.code, message, { cause: error, outcome: 'unknown', retryable: error.retryable })
  }
  return { written, expiring }
}

async function verify(source: Side, target: Side, planned: Digest): Promise<void> {
  const [original, copy] = [new Digest(), new Digest()]
  let isIntact = true
  for await (const [own, other] of pairs(source, target)) {
    const entry = own && convertedOrKept(own, target)
    const ttlMs = ttlMsOf(source, (own ?? other)!) ?? (own ? undefined : ttlMsOf(target, other!))
    if (entry !== undefined) original.add(entry, ttlMs)
    if (other !== undefined) copy.add(other, ttlMs)
    if (entry === undefined || ttlMs === undefined) continue
    // A key may be missing from the target only if its TTL has run out.
    isIntact &&= other === undefined ? ttlMs <= limits.ttlMsMin : missingParts(entry, other).length === 0
  }
  const again = `run ${clearing(source, target)}, and copy again`
  if (original.checksum !== planned.checksum) {
    const found = `the keyspace ${source.name} changed during the copy, by a write or an expiry`
    throw new DureError('invalid', `${found}: stop its writers, ${again}`, { outcome: 'unknown' })
  }
  if (isIntact && copy.checksum === planned.checksum) return
  const found = `${target.name} differs from ${source.name} after the copy (${counted(copy.keys, 'key')} instead of ${formatCount(planned.keys)}, or other values)`
  throw new DureError('corrupt', `${found}: stop all writers of ${target.name}, ${again}`, {
    outcome: 'unknown',
  })
}
