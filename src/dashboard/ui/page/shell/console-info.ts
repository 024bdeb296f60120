import { computed, signal } from '@preact/signals'
import type { Capabilities } from '../../../api/capabilities.ts'

/** Undefined until the server has described itself. */
export const consoleInfo = signal<Capabilities | undefined>(undefined)
export const isReadOnly = computed(() => consoleInfo.value?.read_only ?? true)
export const hasTraces = computed(() => consoleInfo.value?.has_traces ?? false)
