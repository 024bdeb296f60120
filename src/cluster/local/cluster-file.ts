import { randomBytes } from 'node:crypto'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import * as z from 'zod'
import { DureError } from '../../foundation/errors.ts'
import { renameSync } from '../../runtime/node/platform/files.ts'
import { makePrivateDirectorySync, writePrivateFileSync } from '../../runtime/node/platform/private-files.ts'
import { UNFINISHED_RESTORE, unfinishedRestore } from '../storage/identity/unfinished-restore.ts'
import { NODE_NUMBER_MAX, NODES_MAX } from './layout.ts'

/** The contents of `cluster.json`: the identity of a local cluster and the ports that it last used. */
export interface ClusterFile {
  readonly format: 1
  readonly clusterId: string
  /** The number of nodes with which the cluster was created. */
  readonly nodes: number
  /** The current members. Undefined means 1 to `nodes`. */
  readonly members?: readonly number[] | undefined
  /** The zones that are assigned to the nodes in turn. */
  readonly zones?: readonly string[] | undefined
  readonly basePort: number
  readonly peerBasePort: number
  /** Nodes that have been initialized. If the directory of such a node is empty, its data was lost. */
  readonly initialized: readonly number[]
}

/** A unique id, so that the nodes, clients and cursors of another cluster can be rejected. */
export const newClusterId = (): string => `local-${randomBytes(4).toString('hex')}`

const NAME = 'cluster.json'

const schema = z.object({
  format: z.literal(1),
  clusterId: z.string().min(1).max(64),
  nodes: z.int().min(1).max(NODES_MAX),
  members: z.array(z.int().min(1).max(NODE_NUMBER_MAX)).min(1).optional(),
  zones: z.array(z.string()).min(1).optional(),
  basePort: z.int().min(1).max(65_535),
  peerBasePort: z.int().min(1).max(65_535),
  initialized: z.array(z.int().min(1).max(NODE_NUMBER_MAX)),
})

/** Returns undefined if the directory has no cluster yet. Errors: `data-directory` if the file is not recognized. */
export function readClusterFile(directory: string): ClusterFile | undefined {
  const path = join(directory, NAME)
  let text: string
  if (existsSync(join(directory, UNFINISHED_RESTORE))) {
    throw new DureError('data-directory', unfinishedRestore(directory))
  }
  try {
    text = readFileSync(path, 'utf8')
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
    throw new DureError('data-directory', `${path} cannot be read: ${(error as Error).message}`, {
      cause: error,
    })
  }
  try {
    return schema.parse(JSON.parse(text))
  } catch (cause) {
    const advice = 'it is damaged or from a newer version of Dure: choose another --directory'
    throw new DureError(
      'data-directory',
      `${path} does not describe a cluster that this version knows: ${advice}`,
      { cause },
    )
  }
}

export function writeClusterFile(directory: string, file: ClusterFile): void {
  const path = join(directory, NAME)
  try {
    makePrivateDirectorySync(directory)
    // Write and rename, so that a reader sees either the old file or the new one.
    writePrivateFileSync(`${path}.new`, `${JSON.stringify(file, null, 2)}\n`)
    renameSync(`${path}.new`, path)
  } catch (cause) {
    const problem = (cause as Error).message
    throw new DureError(
      'data-directory',
      `${path} cannot be written (${problem}): choose a writable --directory`,
      { cause },
    )
  }
}
