import { computed, signal } from '@preact/signals'
import type { Picture } from '../../api/dashboard-state.ts'
import { conditionOf, conditionSince, whyMinorityStopped } from '../view/condition.ts'
import { momentsOf, type NodeHistory } from '../view/histories.ts'
import { outageOf, partitionsOf } from '../view/partitions.ts'
import { storeCondition } from '../view/store-condition.ts'
import { words } from './language.tsx'

/** What the server said last; undefined before its first answer. */
export const picture = signal<Picture | undefined>(undefined)
export const histories = signal<readonly NodeHistory[]>([])
/** By the clock of the server. Stands still while it does not answer. */
export const now = signal(0)
/** Since when the server has not answered, by its own clock. */
export const lostSince = signal<number | undefined>(undefined)
/** Why the server no longer serves this user. */
export const refusal = signal<string | undefined>(undefined)
/** The moment that somebody chose; undefined for now. The address bar holds it. */
export const chosen = signal<number | undefined>(undefined)

export const shownAt = computed(() => chosen.value ?? now.value)
export const moments = computed(() => momentsOf(histories.value, shownAt.value))

const partitions = computed(() => partitionsOf(histories.value, now.value))
export const leaderOf = (partition: number): number | undefined =>
  partitions.value.find(({ led }) => led.includes(partition))?.node
const outage = computed(() =>
  chosen.value !== undefined && partitions.value.length > 0
    ? 'unknown'
    : outageOf(histories.value, now.value),
)

const voters = computed(() => picture.value?.voters ?? [])
/** False for a store on PostgreSQL or etcd. */
export const hasNodes = computed(() => picture.value?.store === undefined)
export const condition = computed(() => ({
  ...conditionOf(moments.value, voters.value, words.value, outage.value),
  ...(picture.value?.store && storeCondition(picture.value.store, words.value)),
}))
export const since = computed(() => conditionSince(histories.value, voters.value, shownAt.value))
export const why = computed(() =>
  whyMinorityStopped(histories.value, condition.value, shownAt.value, words.value),
)

/** The tabs offer changes only while they show the present. */
export const offersChanges = computed(() => picture.value?.commands != null && chosen.value === undefined)

/** Buttons act on the cluster of now, and only where the server lets them. */
export const mayAct = computed(() => offersChanges.value && lostSince.value === undefined)
