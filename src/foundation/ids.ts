/** Branded numbers: values that look alike and must never be mixed up. */
declare const brand: unique symbol
export type Branded<Value, Name extends string> = Value & { readonly [brand]: Name }

/** The ID of a cluster member, starting at 1. An ID is never reused after its member is removed. */
export type NodeId = Branded<number, 'NodeId'>
/**
 * The ID of a Raft group. A node hosts many groups. Group 0, the system group or "first group", holds the membership,
 * keyspace settings and leases. It also holds keyspace data, except for partitioned, primary-replica and quorum
 * keyspaces.
 */
export type GroupId = Branded<number, 'GroupId'>
/** A Raft term, from 0 (before the first election). */
export type Term = Branded<number, 'Term'>
/** A position in a Raft log; the first entry has index 1. */
export type LogIndex = Branded<number, 'LogIndex'>
/** The ID of a client's session with the cluster; 0 means "no session". */
export type SessionId = Branded<number, 'SessionId'>

/** The ID of a lease, which is the index of the Raft log entry that granted it. */
export type LeaseId = Branded<number, 'LeaseId'>

/**
 * The largest node ID. Nodes and client connections share one space of endpoint numbers, and higher numbers belong to
 * clients.
 */
export const NODE_ID_MAX = 0xffff

export const nodeId = (value: number): NodeId => value as NodeId
export const groupId = (value: number): GroupId => value as GroupId
export const term = (value: number): Term => value as Term
export const logIndex = (value: number): LogIndex => value as LogIndex
export const sessionId = (value: number): SessionId => value as SessionId
export const leaseId = (value: number): LeaseId => value as LeaseId
