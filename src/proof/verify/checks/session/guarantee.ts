/**
 * The four session guarantees, for one object (Terry, Demers, Petersen, Spreitzer, Theimer and Welch: Session
 * guarantees for weakly consistent replicated data, 1994, section 3). Objects are registers, so a read depends only on
 * the write that it returned, and a replica that has applied a write returns that version or a newer one.
 *
 * - `read-your-writes`: a read returns a version at least as new as any that the session wrote earlier.
 * - `monotonic-reads`: a read returns a version at least as new as any that the session read earlier.
 * - `monotonic-writes`: a write gets a newer version than any that the session wrote earlier.
 * - `writes-follow-reads`: a write gets a newer version than any that the session read earlier.
 */
export type SessionGuarantee =
  'read-your-writes' | 'monotonic-reads' | 'monotonic-writes' | 'writes-follow-reads'

export const sessionGuarantees: readonly SessionGuarantee[] = [
  'read-your-writes',
  'monotonic-reads',
  'monotonic-writes',
  'writes-follow-reads',
]
