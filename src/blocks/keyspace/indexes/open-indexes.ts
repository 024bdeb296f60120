import { checkOptions } from '../../../foundation/check-names.ts'
import { described } from '../../../foundation/text/described.ts'
import type { CallOptions } from '../../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'
import { callNames } from '../../../ports/key-value/names.ts'
import { validateCallOptions } from '../../../ports/key-value/validation.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { dropIndex } from './build.ts'
import { IndexCall } from './index-call.ts'
import { type DeclaredIndex, declaredIndexes } from './index-definition.ts'
import { IndexLayout } from './index-layout.ts'
import { IndexSet, tracksChanges } from './index-set.ts'
import type { IndexedKeyspace } from './indexed-keyspace.ts'
import { UniqueGuard } from './unique-guard.ts'

type Readers = Pick<IndexedKeyspace, 'read' | 'readWithoutSchema'>

/**
 * Validates the index options of a keyspace. Returns its indexes, or the guard for its writes if it declares none and
 * the store can have some.
 */
export function openIndexes(
  context: BlockContext | undefined,
  keyspace: string,
  { indexes, allowDuplicates = [] }: { readonly indexes?: unknown; readonly allowDuplicates?: unknown },
  readers: Readers,
): { readonly set?: IndexSet; readonly guard?: UniqueGuard } {
  const declared = indexes === undefined ? undefined : declaredIndexes(indexes)
  if (!Array.isArray(allowDuplicates) || allowDuplicates.some((name) => typeof name !== 'string'))
    refuseArgument(
      `allowDuplicates is ${described(allowDuplicates)}`,
      "pass the names of unique indexes, such as ['email']",
    )
  const both = allowDuplicates.find((name) => declared?.has(name))
  if (both !== undefined)
    refuseArgument(
      `keyspace ${keyspace} has ${both} in both \`indexes\` and \`allowDuplicates\``,
      'remove it from one of them',
    )
  if (declared !== undefined && declared.size > 0)
    return { set: new IndexSet({ ...spaceOf(context, keyspace), declared, allowDuplicates, ...readers }) }
  if (context === undefined || !tracksChanges(context.store)) return {}
  return { guard: new UniqueGuard(context, keyspace, allowDuplicates) }
}

export function declaredIndexOf(set: IndexSet | undefined, keyspace: string, name: unknown): DeclaredIndex {
  const index = set?.space.declared.get(name as string)
  if (index !== undefined) return index
  const names = [...(set?.space.declared.keys() ?? [])].join(', ')
  return refuseArgument(
    `keyspace ${keyspace} does not declare the index ${described(name)}`,
    `${names === '' ? '' : `use one of ${names}, or `}add it to the option \`indexes\` of dure.keyspace`,
  )
}

export async function dropUndeclaredIndex(
  {
    context,
    keyspace,
    set,
  }: { context: BlockContext | undefined; keyspace: string; set: IndexSet | undefined },
  name: string,
  options: CallOptions = {},
): Promise<boolean> {
  checkOptions('keyspace.dropIndex', options, callNames)
  validateCallOptions(options)
  if (typeof name !== 'string') refuseArgument(`the name of the index is ${described(name)}`, 'pass a string')
  if (set?.space.declared.has(name)) {
    const found = `keyspace ${keyspace} declares the index ${name}, and would build it again`
    refuseArgument(found, 'remove it from `indexes` first; to rebuild it, raise its `version` instead')
  }
  // Dropping an index decodes no rows.
  const space = {
    ...spaceOf(context, keyspace),
    declared: new Map(),
    allowDuplicates: [],
    read() {},
    readWithoutSchema() {},
  }
  return dropIndex(space, name, new IndexCall(space.context, space.where, options))
}

function spaceOf(
  context: BlockContext | undefined,
  name: string,
): Omit<IndexedKeyspace, 'declared' | 'allowDuplicates' | keyof Readers> {
  const where = `keyspace ${name}`
  if (context === undefined)
    refuseArgument(`${where} was made with \`new Keyspace\`, which has no indexes`, 'use `dure.keyspace`')
  return { context, name, where, layout: new IndexLayout(name) }
}
