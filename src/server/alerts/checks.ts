import { listLinks } from '../../blocks/link/inspect.ts'
import { lastBackupKey } from '../../cluster/node/backup/last-backup.ts'
import { isNearlyFull } from '../../cluster/node/options/disk-guard.ts'
import type { DiskSpace } from '../../cluster/storage/table/table.ts'
import { text } from '../../foundation/bytes.ts'
import { LOCAL_READ } from '../../metrics/block-metrics.ts'
import { gauge } from '../../metrics/metric.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import type { FollowerProgress, Raft } from '../../protocols/raft/raft.ts'
import { ELECTIONS_WINDOW_MINUTES, warning } from './warning-kinds.ts'
import type { Check } from './warning-monitor.ts'

/** A disk is filling below this share of its size, within these bounds. */
const FILLING = { share: 0.1, bytesMin: 512 << 20, bytesMax: 10 * 2 ** 30 }
/** The log grows and shrinks between flushes, so a warning of a filling disk ends only this far above its threshold. */
const RECOVERY_FACTOR = 1.25
const LINK_LAG_SECONDS_MAX = 60
const ELECTIONS_MIN = 5
const STALLED_MS = 120_000

export function diskCheck(node: number, measure: () => DiskSpace | undefined): Check {
  let isFilling = false
  return () => {
    const space = measure()
    if (space === undefined) return {}
    const { sizeBytes, reusableBytes = 0 } = space
    const isFull = isNearlyFull(space)
    const freeBytes = space.freeBytes + (isFull ? 0 : reusableBytes)
    const { share, bytesMin, bytesMax } = FILLING
    const thresholdBytes = Math.min(Math.max(share * sizeBytes, bytesMin), bytesMax, sizeBytes / 2)
    isFilling = freeBytes < thresholdBytes * (isFilling ? RECOVERY_FACTOR : 1)
    const kind = isFull ? 'disk-full' : 'disk-filling'
    return {
      warnings: isFilling ? [warning(kind, { node, value: freeBytes })] : [],
      metrics: [
        gauge('dure_disk_free_bytes', 'Disk space that new data can use.', freeBytes),
        gauge('dure_disk_size_bytes', 'The size of the disk of the data directory.', sizeBytes),
      ],
    }
  }
}

/** A paused link causes no warning, because an operator or a restore has paused it on purpose. */
export const linkCheck =
  (store: KeyValueStore): Check =>
  async () => {
    const links = (await listLinks(store, LOCAL_READ))
      .filter(({ paused }) => paused === undefined)
      .map(({ keyspace, other, state }) => {
        const value = Math.max(0, Date.now() - (state?.waitingSinceMs ?? Date.now())) / 1_000
        return { keyspace, other, value, isDown: state?.problem !== undefined }
      })
    const help = 'How long the oldest change has waited for the linked cluster (leader only).'
    return {
      metrics: links.map(({ keyspace, other, value }) =>
        gauge('dure_link_lag_seconds', help, value, { keyspace, to: other }),
      ),
      warnings: links
        .filter(({ value, isDown }) => isDown || value > LINK_LAG_SECONDS_MAX)
        .map(({ keyspace, other, value, isDown }) =>
          warning(isDown ? 'link-down' : 'link-behind', { subject: `${keyspace}/${other}`, value }),
        ),
    }
  }

/** A cluster that has never had a backup causes no warning: it may hold nothing that needs one. */
export const backupCheck =
  (store: KeyValueStore, ageMsMax: number): Check =>
  async () => {
    const { value } = await store.get(lastBackupKey, LOCAL_READ)
    if (value === undefined) return {}
    const ageMs = Math.max(0, Date.now() - Number(text(value)))
    const help = 'The age of the last verified backup (leader only).'
    return {
      metrics: [gauge('dure_backup_age_seconds', help, Math.round(ageMs / 1_000))],
      warnings: ageMs > ageMsMax ? [warning('backup-old', { value: ageMs / 1_000 })] : [],
    }
  }

/** Counts the polls that find a new term, so a split vote, or the terms that a node has missed, count once. */
export function electionCheck(raft: Pick<Raft, 'term' | 'leader'>): Check {
  let lastTerm: number | undefined
  let timesMs: number[] = []
  return (nowMs) => {
    if (lastTerm !== undefined && raft.term > lastTerm) timesMs.push(nowMs)
    if (lastTerm !== undefined || raft.leader !== undefined) lastTerm = raft.term
    timesMs = timesMs.filter((atMs) => nowMs - atMs < ELECTIONS_WINDOW_MINUTES * 60_000)
    const value = timesMs.length
    return { warnings: value >= ELECTIONS_MIN ? [warning('frequent-elections', { value })] : [] }
  }
}

/** `lagging` returns the learners that are connected to this leader, and lack committed entries. */
export function learnerCheck(
  lagging: () => readonly Pick<FollowerProgress, 'id' | 'matchIndex' | 'snapshotChunks'>[],
): Check {
  // The furthest point counts, because a snapshot that starts again and again is no progress.
  let furthest = new Map<number, { matchIndex: number; snapshotChunks: number; sinceMs: number }>()
  return (nowMs) => {
    furthest = new Map(
      lagging().map(({ id, matchIndex, snapshotChunks = 0 }) => {
        const last = furthest.get(id)
        const isStalled = last && matchIndex <= last.matchIndex && snapshotChunks <= last.snapshotChunks
        return [id, isStalled ? last : { matchIndex, snapshotChunks, sinceMs: nowMs }]
      }),
    )
    return {
      warnings: [...furthest]
        .filter(([, { sinceMs }]) => nowMs - sinceMs >= STALLED_MS)
        .map(([node, { sinceMs }]) => warning('learner-stalled', { node, value: (nowMs - sinceMs) / 1_000 })),
    }
  }
}
