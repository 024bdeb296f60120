import type { AnyKeyspaceSettings } from '../../blocks/keyspace/create-keyspace.ts'
import { type LevelName, levelNames } from './levels.ts'

/** A replication mode of a keyspace, and its guarantees. */
export interface KeyspaceKind {
  /** The heading of this kind's column in the table of guarantees. */
  readonly name: string
  /**
   * The flags of `dure keyspace create` that create this kind of keyspace. Undefined if the keyspace need not be
   * created explicitly.
   */
  readonly options?: string
  readonly settings?: AnyKeyspaceSettings
  /** The conflict rule, if two clusters replicate the keyspace to each other. */
  readonly link?: 'newest' | 'prefer:eu'
  readonly holds: readonly LevelName[]
  /**
   * The weakest guarantees that this kind of keyspace does not provide. For each, a test must either observe a
   * violation or see the keyspace reject the required operations. Empty if no guarantee is stronger than those in
   * `holds`.
   */
  readonly breaks: readonly LevelName[]
}

const allBut = (...left: LevelName[]): LevelName[] => levelNames.filter((level) => !left.includes(level))
const ownWrites = ['agreement', 'convergence', 'own-writes'] as const
const sessions = [...ownWrites, 'session'] as const
const withinKeyspace = allBut('two-keyspaces', 'watch', 'lease')

const primary = (acknowledge: 1 | 2 | 'all') =>
  ({
    name: `primary ${acknowledge}`,
    options: `--copy primary --acknowledge ${acknowledge}`,
    settings: { copy: 'primary', copies: 3, acknowledge },
  }) as const

const quorum = (write: number, read: number) =>
  ({
    name: `W${write} R${read}`,
    options: `--write ${write} --read ${read}`,
    settings: { copy: 'quorum', copies: 3, conflicts: 'newest', write, read },
  }) as const

const merging = (type: 'set' | 'counter') =>
  ({
    name: type,
    options: `--type ${type}`,
    settings: { ...quorum(2, 2).settings, conflicts: 'merge', type },
  }) as const

export const kinds: readonly KeyspaceKind[] = [
  { name: 'default', holds: levelNames, breaks: [] },
  {
    name: 'split',
    options: '--copy consensus --split ring --partitions 4',
    settings: { copy: 'consensus', split: 'ring', partitions: 4 },
    holds: allBut('log', 'watch'),
    breaks: ['watch'],
  },
  { ...primary('all'), holds: withinKeyspace, breaks: ['two-keyspaces'] },
  { ...primary(2), holds: withinKeyspace, breaks: ['two-keyspaces'] },
  { ...primary(1), holds: ['agreement'], breaks: ['convergence', 'session'] },
  { ...quorum(2, 2), holds: sessions, breaks: ['register'] },
  { ...quorum(3, 1), holds: ownWrites, breaks: ['session', 'register'] },
  { ...quorum(1, 3), holds: ownWrites, breaks: ['session', 'register'] },
  { ...quorum(1, 1), holds: ownWrites, breaks: ['session'] },
  {
    name: 'siblings',
    options: '--conflicts siblings',
    settings: { ...quorum(2, 2).settings, conflicts: 'siblings' },
    holds: ['carts'],
    breaks: ['current-carts'],
  },
  { ...merging('set'), holds: ['carts'], breaks: ['current-carts'] },
  { ...merging('counter'), holds: ['additions'], breaks: ['counter'] },
  { name: 'link newest', link: 'newest', holds: sessions, breaks: ['register'] },
  { name: 'link prefer', link: 'prefer:eu', holds: sessions, breaks: ['register'] },
]
