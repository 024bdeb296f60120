import { computed, signal } from '@preact/signals'
import type { DashboardState } from '../../../server/observer/dashboard-state.ts'
import {
  type Condition,
  conditionOf,
  conditionSince,
  whyMinorityStopped,
  withHealth,
  withWarnings,
} from '../view/condition.ts'
import { momentsOf, type NodeHistory } from '../view/histories.ts'
import { warningMessages } from '../view/messages/warning-messages.ts'
import { outageOf, partitionsOf } from '../view/partitions.ts'
import { storeCondition } from '../view/store-condition.ts'
import { localized, messages } from './language.tsx'
import { consoleInfo, isReadOnly } from './shell/console-info.ts'

/** The latest state from the server. Undefined before the first response. */
export const dashboardState = signal<DashboardState | undefined>(undefined)
export const histories = signal<readonly NodeHistory[]>([])
/** The current time by the server's clock. It does not advance while the server is unreachable. */
export const now = signal(0)
/** When the server stopped responding, by its own clock. */
export const lostSince = signal<number | undefined>(undefined)
/** The server's message if it has refused this user access; undefined otherwise. */
export const refusal = signal<string | undefined>(undefined)
/** The selected time, or undefined for live. It is mirrored in the URL. */
export const selectedAt = signal<number | undefined>(undefined)

export const shownAt = computed(() => selectedAt.value ?? now.value)
export const moments = computed(() => momentsOf(histories.value, shownAt.value))

const partitions = computed(() => partitionsOf(histories.value, now.value))
export const leaderOf = (partition: number): number | undefined =>
  partitions.value.find(({ led }) => led.includes(partition))?.node
const outage = computed(() =>
  selectedAt.value !== undefined && partitions.value.length > 0
    ? 'unknown'
    : outageOf(histories.value, now.value),
)

const voters = computed(() => dashboardState.value?.voters ?? [])
/**
 * Whether there are Dure nodes to show. False for a store on PostgreSQL or etcd, and for a console that is mounted in
 * an application.
 */
export const hasNodes = computed(() => consoleInfo.value?.has_cluster ?? false)
/** Undefined for a past time, because nodes keep no history of it. */
export const health = computed(() =>
  selectedAt.value === undefined ? dashboardState.value?.health : undefined,
)
export const warnings = computed(() => health.value?.warnings ?? [])
export const warningText = localized(warningMessages)
export const nodesCondition = computed(() =>
  conditionOf(moments.value, voters.value, messages.value, outage.value),
)
export const condition = computed(
  (): Condition => ({
    ...withWarnings(
      withHealth(nodesCondition.value, health.value, messages.value),
      warnings.value.length,
      warningText.value.headline,
    ),
    ...(dashboardState.value?.store && storeCondition(dashboardState.value.store, messages.value)),
  }),
)
export const since = computed(() => conditionSince(histories.value, voters.value, shownAt.value))
export const why = computed(() =>
  whyMinorityStopped(histories.value, condition.value, shownAt.value, messages.value),
)

/** Actions on nodes are enabled only in the live view, and only if the server allows them and is reachable. */
export const mayAct = computed(
  () =>
    dashboardState.value?.commands != null &&
    !isReadOnly.value &&
    selectedAt.value === undefined &&
    lostSince.value === undefined,
)
