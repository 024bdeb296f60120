import { text, utf8 } from '../../../foundation/bytes.ts'
import { DureError } from '../../../foundation/errors.ts'
import type {
  Comparison,
  Operation,
  RangeComparison,
  Stored,
} from '../../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import type { Version } from '../../../ports/key-value/version.ts'
import { hasCode } from '../../core/classify-error.ts'
import { errorText } from '../../core/error-text.ts'
import { logOf } from '../../core/monitor.ts'
import { settingsOf } from '../create-keyspace.ts'
import { DefinitionsCache } from './definitions-cache.ts'
import type { IndexCall } from './index-call.ts'
import { type DeclaredIndex, INDEXES_MAX } from './index-definition.ts'
import type { IndexedKeyspace } from './indexed-keyspace.ts'

export interface StoredIndex {
  readonly name: string
  readonly unique: boolean
  readonly version: number
  readonly state: 'building' | 'ready' | 'dropping'
}

/** One version of a keyspace's stored index definitions, matched against the indexes that this process declares. */
export class Catalog {
  readonly stored: readonly StoredIndex[]
  /**
   * A commit condition that holds while the index definitions are unchanged. Every commit that writes index entries
   * includes it.
   */
  readonly comparison: Comparison
  /** The stored indexes that this process declares with the same version, and whose values it can therefore compute. */
  readonly known: DeclaredIndex[] = []
  /**
   * The names of the stored indexes that this process does not declare with the same version, except those being
   * dropped.
   */
  readonly unknown: string[] = []

  constructor({ layout, declared }: IndexedKeyspace, stored: readonly StoredIndex[], version: Version) {
    this.stored = stored
    this.comparison = { key: layout.definitions, version }
    for (const { name, version, state } of stored) {
      if (state === 'dropping') continue
      const own = declared.get(name)
      if (own?.version === version) this.known.push(own)
      else this.unknown.push(name)
    }
  }

  find(name: string): StoredIndex | undefined {
    return this.stored.find((index) => index.name === name)
  }

  isReady(index: DeclaredIndex): boolean {
    return this.known.includes(index) && this.find(index.name)!.state === 'ready'
  }

  /** The indexes that this process can compute and whose build has not finished. */
  get building(): readonly DeclaredIndex[] {
    return this.known.filter((index) => !this.isReady(index))
  }
}

export async function readCatalog(space: IndexedKeyspace, call: IndexCall): Promise<Catalog> {
  const stored: Stored = await space.context.store.get(space.layout.definitions, call.options())
  return new Catalog(space, decodeIndexes(stored), stored.version)
}

export const decodeIndexes = (stored: Stored): readonly StoredIndex[] =>
  stored.exists ? (JSON.parse(text(stored.value)) as { indexes: StoredIndex[] }).indexes : []

/**
 * Replaces the stored index definitions, and resets the build progress of the indexes in `changed`. Returns false after
 * a conflict with another process.
 */
export async function writeCatalog(
  { context, layout, name: keyspace }: IndexedKeyspace,
  before: Catalog,
  change: { indexes: readonly StoredIndex[]; changed: readonly string[]; ranges?: RangeComparison[] },
  call: IndexCall,
): Promise<boolean> {
  const { indexes, changed, ranges = [] } = change
  const key = layout.definitions
  const operations: Operation[] = [
    indexes.length === 0
      ? { kind: 'delete', key }
      : { kind: 'put', key, value: utf8(JSON.stringify({ indexes })) },
    ...changed.map((name) => ({ kind: 'delete' as const, key: layout.progress(name) })),
  ]
  const transaction = { comparisons: [before.comparison], ranges, operations }
  try {
    return (await context.store.commit(transaction, call.options())).committed
  } finally {
    DefinitionsCache.of(context.store).forget(keyspace)
  }
}

/** The names of the indexes whose uniqueness is enforced. */
export const uniqueNames = (stored: readonly StoredIndex[]): string[] =>
  stored.filter(({ unique, state }) => unique && state !== 'dropping').map(({ name }) => name)

export const undeclaredError = (keyspace: string, index: string): DureError =>
  new DureError(
    'unsupported',
    `keyspace ${keyspace}: cannot check that a write is unique, because this handle does not declare the unique index ${index}: add it to \`indexes\`, or remove it with dropIndex('${index}'); during a deploy that adds or removes it, open the keyspace with allowDuplicates: ['${index}']`,
  )

export function outdatedError(
  space: IndexedKeyspace,
  catalog: Catalog,
  { name, version }: DeclaredIndex,
  action: string,
): DureError {
  return new DureError(
    'unsupported',
    `${space.where}: the index ${name} is stored with version ${catalog.find(name)!.version}, but this process declares version ${version}, so it cannot ${action}: run the newer program, or after a rollback declare a higher version or run dure index drop ${space.name} ${name}`,
  )
}

/** Thrown when a user without write access declares an index whose definition no writer has stored yet. */
export class IndexNotStoredError extends DureError {}

/**
 * Stores the definitions of the declared indexes that are new or have a higher version, and returns all stored
 * definitions.
 */
export async function declareIndexes(space: IndexedKeyspace, call: IndexCall): Promise<Catalog> {
  for (;;) {
    const catalog = await readCatalog(space, call)
    const added = [...space.declared.values()].filter((index) =>
      isNew(space, index, catalog.find(index.name)),
    )
    if (added.length === 0) {
      warnOfUndeclared(space, catalog)
      return catalog
    }
    await requirePlainKeyspace(space, call)
    const changed = added.map(({ name }) => name)
    const rows = prefixRange(space.layout.row(''))
    const isEmpty = (await call.range(rows, { limit: 1, valueBytesMax: 0 })).length === 0
    const state = isEmpty ? 'ready' : 'building'
    const indexes = [
      ...catalog.stored.filter(({ name }) => !changed.includes(name)),
      ...added.map(({ name, unique, version }) => ({ name, unique, version, state }) as const),
    ]
    if (indexes.length > INDEXES_MAX) {
      const advice = `at most ${INDEXES_MAX} are allowed; remove unused ones with dropIndex`
      refuseArgument(`${space.where} would have ${indexes.length} stored indexes`, advice)
    }
    await writeCatalog(
      space,
      catalog,
      { indexes, changed, ranges: isEmpty ? [{ ...rows, rows: [] }] : [] },
      call,
    ).catch((cause: unknown) => {
      if (!hasCode(cause, 'forbidden')) throw cause
      throw new IndexNotStoredError(
        'forbidden',
        `${space.where} has no stored definition of the index ${changed[0]} as declared here, and this user cannot store it: a program with write access must use the index first (${errorText(cause)})`,
        { cause },
      )
    })
  }
}

function isNew({ where }: IndexedKeyspace, own: DeclaredIndex, stored: StoredIndex | undefined): boolean {
  if (stored === undefined) return true
  // An index that is being dropped is not stored again yet: the drop must finish first.
  if (stored.state === 'dropping') return false
  if (stored.version !== own.version || stored.unique === own.unique) return stored.version < own.version
  return refuseArgument(
    `${where}: the index ${own.name} is stored with unique: ${stored.unique}, but declared with unique: ${own.unique}`,
    `declare it with version: ${own.version + 1}, which rebuilds it`,
  )
}

export async function requirePlainKeyspace(
  { context, name, where }: IndexedKeyspace,
  call: IndexCall,
): Promise<void> {
  const settings = await settingsOf(context.store, name, call.options())
  if (settings === undefined) return
  const kind = { consensus: 'split', quorum: 'leaderless', primary: 'primary' }[settings.copy]
  throw new DureError(
    'unsupported',
    `${where} is a ${kind} keyspace, which cannot write a row and its index entries in one commit: declare indexes only on keyspaces that were not made with createKeyspace`,
  )
}

function warnOfUndeclared({ context, where, declared }: IndexedKeyspace, catalog: Catalog): void {
  for (const index of catalog.unknown.filter((name) => !declared.has(name) && !catalog.find(name)!.unique)) {
    logOf(context).warnOnce(
      { event: 'undeclared-index', where, index },
      `${where} has the index ${index}, which this process does not declare, so its writes leave work for the readers of that index: declare it, or remove it with dropIndex('${index}')`,
    )
  }
}
