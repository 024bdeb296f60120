import { existsSync, mkdtempSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { openMigratedDirectory } from '../../app/open-migrated-directory.ts'
import { readClusterFile } from '../../cluster/local/cluster-file.ts'
import { requireOneStore } from '../../cluster/local/directory-use.ts'
import { addressesOf } from '../../cluster/local/layout.ts'
import { writeBackupOf } from '../../cluster/node/backup/file/backup-store.ts'
import { readBackup } from '../../cluster/node/backup/file/read-backup.ts'
import { headerOfRecords, rowsOfRecords } from '../../cluster/node/backup/portable-rows.ts'
import { space } from '../../cluster/node/state-machine/row.ts'
import { IDENTITY_NAME } from '../../cluster/storage/identity/identity-file.ts'
import type { BackupHeader } from '../../cluster/storage/snapshot/backup-format.ts'
import type { Row } from '../../cluster/storage/table/table.ts'
import { etcdLogin } from '../../engines/etcd/etcd-login.ts'
import { EtcdSource } from '../../engines/etcd/etcd-source.ts'
import { openPostgresSource } from '../../engines/postgres/copy/postgres-source.ts'
import { withoutCertificates } from '../../foundation/clear-text.ts'
import { DureError } from '../../foundation/errors.ts'
import type { RecordSource } from '../../ports/key-value/store-records.ts'
import { DiskError } from '../../runtime/disk.ts'
import { createNodeFetch } from '../../runtime/node/network/fetch-from-node.ts'
import { clientCertificatesIn } from '../../runtime/node/network/tls.ts'
import { removeSync } from '../../runtime/node/platform/files.ts'
import type { BackupNode } from '../backup/backup-sources.ts'
import { takeBackup } from '../backup/take-backup.ts'
import type { StoreAddress } from './addresses.ts'

/** A consistent snapshot of a store, in the row format of a backup. */
export interface Snapshot {
  readonly header: BackupHeader
  /**
   * Whether the rows were converted from another storage engine. They then lack Dure's index of rows by expiry time.
   */
  readonly isConverted: boolean
  /** Descriptions of any evidence that programs are using the store. */
  readonly activity: readonly string[]
  /** Descriptions of the data in the store that these rows do not include. */
  readonly leftBehind: readonly string[]
  /** Yields the rows of the snapshot in chunks. Every call yields the same rows. */
  chunks(): AsyncIterable<readonly Row[]>
}

export interface Source {
  /** Whether this process has locked the store, so that no other can write to it. */
  readonly isLocked: boolean
  /** Takes a new snapshot, and releases the previous one. */
  snapshot(): Promise<Snapshot>
  close(): Promise<void>
}

export interface SourceOptions {
  readonly fromSchema?: string
  readonly fromPrefix?: string
  readonly allowNested?: boolean
  readonly certificates?: string
  readonly timeoutMs: number
  readonly env: NodeJS.ProcessEnv
  readonly signal: AbortSignal
  /** Reports how many bytes of the source's backup have been downloaded. */
  readonly onProgress: (sizeBytes: number) => void
}

export async function openSource(address: StoreAddress, options: SourceOptions): Promise<Source> {
  const { fromSchema, fromPrefix, certificates, timeoutMs, env } = options
  if (fromSchema !== undefined && address.kind !== 'postgres')
    throw new DureError('invalid', '--from-schema applies only to a PostgreSQL source: omit it')
  if (fromPrefix !== undefined && address.kind !== 'etcd')
    throw new DureError('invalid', '--from-prefix applies only to an etcd source: omit it')
  if (options.allowNested && address.kind !== 'etcd')
    throw new DureError('invalid', '--allow-nested applies only to an etcd source: omit it')
  if ((certificates !== undefined) !== (address.kind === 'cluster' && address.isSecure))
    throw new DureError('invalid', '--certificates and --from https://… go together: use both, or neither')
  switch (address.kind) {
    case 'postgres':
      return converted(await openPostgresSource({ url: address.url, schema: fromSchema ?? 'dure' }))
    case 'etcd': {
      const endpoints = address.hosts.map((host) => (address.isSecure ? `https://${host}` : host))
      const keyPrefix = fromPrefix ?? ''
      const onNested = options.allowNested ? undefined : (found: string) => refuseNested(keyPrefix, found)
      return converted(
        new EtcdSource({ endpoints, keyPrefix, ...etcdLogin(env, endpoints) }, timeoutMs, onNested),
      )
    }
    case 'cluster':
      return clusterSource(
        address.hosts.map((http) => ({ name: http, http })),
        'name the HTTP ports of running nodes',
        options,
      )
    case 'directory':
      return sourceIn(address.path, options)
  }
}

/**
 * Throws because the etcd keys under `keyPrefix` include another Dure store, under the longer `nestedPrefix`. A copy
 * strips only `keyPrefix` from the keys, so that store's clients would not find their data in the target.
 */
function refuseNested(keyPrefix: string, nestedPrefix: string): never {
  const [asked, found] = [JSON.stringify(keyPrefix), JSON.stringify(nestedPrefix)]
  const advice = `to copy that store, use --from-prefix ${found}. If your programs do use ${asked}, add --allow-nested`
  throw new DureError(
    'invalid',
    `asked to copy the etcd keys with the prefix ${asked}, but they include a store with the keyPrefix ${found}: ${advice}. Nothing was copied`,
  )
}

/** Returns advice for the error message if the source has no rows. */
export function emptySourceAdvice(
  { kind }: StoreAddress,
  options: Pick<SourceOptions, 'fromSchema' | 'fromPrefix'>,
): string {
  switch (kind) {
    case 'etcd':
      return `check that --from-prefix (now ${JSON.stringify(options.fromPrefix ?? '')}) is the keyPrefix of your programs`
    case 'postgres':
      return `check that the database and --from-schema (now ${JSON.stringify(options.fromSchema ?? 'dure')}) are those of your programs`
    case 'cluster':
      return 'check that --from names the cluster of your programs'
    case 'directory':
      return 'check that --from names the directory of your programs; a relative path depends on where they were started'
  }
}

function converted(source: RecordSource): Source {
  return {
    isLocked: false,
    async snapshot() {
      const snapshot = await source.snapshot()
      const { activity, leftBehind } = snapshot
      const header = headerOfRecords(snapshot, Date.now())
      return { header, isConverted: true, activity, leftBehind, chunks: () => rowsOfRecords(snapshot) }
    },
    close: () => source.close(),
  }
}

function sourceIn(directory: string, options: SourceOptions): Source | Promise<Source> {
  const cluster = existsSync(directory) ? readClusterFile(directory) : undefined
  requireOneStore(directory)
  if (existsSync(join(directory, IDENTITY_NAME))) return directorySource(directory, options)
  if (cluster === undefined) {
    const advice =
      'name the directory of open({ directory }) or of dure up; for a backup file, use dure restore'
    throw new DureError('invalid', `there is no store in ${directory}: ${advice}`)
  }
  const nodes = addressesOf(cluster).map(({ node, http }) => ({ name: `node ${node}`, http }))
  const advice = `the cluster must be running: dure up --directory ${directory}`
  return clusterSource(nodes, advice, options, cluster.clusterId)
}

async function directorySource(directory: string, options: SourceOptions): Promise<Source> {
  const store = await openMigratedDirectory(directory).catch((error: unknown) => {
    const cause = error instanceof DureError ? error.cause : error
    if (!(cause instanceof DiskError) || cause.reason !== 'locked') throw error
    const message = `another process is using ${directory}: stop it, and run the command again`
    throw new DureError('data-directory', message, { cause })
  })
  const file = new TemporaryBackup(options.signal)
  return {
    isLocked: true,
    async snapshot() {
      const { header } = await writeBackupOf(store, { ...options, path: file.path, force: true })
      return file.snapshot(header, [])
    },
    close: () => store.close().finally(() => file.remove()),
  }
}

function clusterSource(
  nodes: readonly BackupNode[],
  advice: string,
  options: SourceOptions,
  clusterId?: string,
): Source {
  const { certificates, env, signal } = options
  const ask = createNodeFetch(
    certificates === undefined ? withoutCertificates(env) : clientCertificatesIn(certificates),
    env.DURE_USER_TOKEN,
  )
  const file = new TemporaryBackup(signal)
  return {
    isLocked: false,
    async snapshot() {
      // The failure of a single node is not reported here, because the final error lists the reason for each node.
      const onNext = (): void => {}
      const { header } = await takeBackup({
        ...options,
        nodes,
        ask,
        path: file.path,
        force: true,
        onNext,
      }).catch((cause: unknown) => {
        if (!(cause instanceof DureError) || cause.code !== 'unavailable') throw cause
        throw new DureError('unavailable', `the source cannot be read (${cause.message}): ${advice}`, {
          cause,
        })
      })
      if (clusterId !== undefined && header.clusterId !== clusterId) {
        const found = `the ports of cluster ${clusterId} are served by cluster ${header.clusterId}`
        throw new DureError('wrong-cluster', `${found}; ${advice}`)
      }
      const leases = await file.countLeases()
      return file.snapshot(header, leases > 0 ? [`live leases: ${leases}`] : [])
    },
    close: async () => file.remove(),
  }
}

/**
 * Holds a snapshot of the source in a temporary backup file. The file is needed because a copy reads the snapshot
 * several times, and a node keeps a snapshot open only for a limited time.
 */
class TemporaryBackup {
  readonly #directory = mkdtempSync(join(tmpdir(), 'dure-copy-'))
  readonly #signal: AbortSignal
  readonly path = join(this.#directory, 'source.dure')

  constructor(signal: AbortSignal) {
    this.#signal = signal
  }

  snapshot(header: BackupHeader, activity: readonly string[]): Snapshot {
    return {
      header,
      isConverted: false,
      activity,
      leftBehind: [],
      chunks: () => readBackup(this.path, this.#signal),
    }
  }

  async countLeases(): Promise<number> {
    let count = 0
    for await (const rows of readBackup(this.path, this.#signal)) {
      count += rows.filter(({ key }) => key[0] === space.lease).length
      if ((rows.at(-1)?.key[0] ?? 0) > space.lease) break
    }
    return count
  }

  remove(): void {
    removeSync(this.#directory)
  }
}
