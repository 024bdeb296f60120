/**
 * The wording of conformance cases and guarantees in earlier releases, keyed by the current wording.
 * Scripts select cases by text with `--only`, so the former wording must keep matching.
 */
export const formerCaseNames: Readonly<Record<string, string>> = {
  'a read returns the last value and its version, in any client':
    'a read returns the last value and the version of its write, in any client',
  'versions of a key increase with every write, even across a delete':
    'versions of a key grow with every write, over a delete too',
  'a deleted key is absent, and delete reports whether it existed':
    'a deleted key is absent, and delete says whether there was one',
  'an empty value is stored like any other': 'an empty value is a value',
  'mutating a buffer after the call does not change stored data':
    'what a caller does with its bytes afterwards changes nothing that is stored',
  'a put with ifVersion applies only at that version': 'a put with ifVersion happens at that version only',
  'a delete with ifVersion applies only at that version':
    'a delete with ifVersion happens at that version only',
  'a key or value over its limit is refused, stating the limit':
    'a key or value over its limit is refused, saying the limit',
  'an invalid timeout is refused': 'a timeout that is no time is refused',
  'a retry with the same idempotency key applies once and returns the same result':
    'a retry with the same idempotency key happens once and has the same answer',
  'applied once, even if retried': 'applied once however often it is retried',
  'a retry of a failed comparison fails again, even if it would now succeed':
    'a retry of a comparison that failed fails again, though it would hold now',
  'an idempotency key reused for a different request is refused':
    'an idempotency key that comes with another request is refused',
  'results are in request order, including absent and repeated keys':
    'several keys are read in the order in which they were asked for, absent and repeated ones too',
  'getMany: linearizable, all keys from one snapshot': 'getMany: linearizable, all keys at one moment',
  'keys that are always written together are always read consistently':
    'several keys that are always written together are never read apart',
  'large values are read atomically, even if they exceed one message':
    'several large values are read as one, whatever a message holds',
  'reads of more keys than a commit may compare are refused, stating the limit':
    'more keys at once than a commit may compare are refused, saying the limit',
  'a commit writes all its keys at one version and reports which existed':
    'a commit writes all its keys at one version and says which existed',
  'commit: if all comparisons hold, all operations apply atomically; otherwise none does':
    'commit: all comparisons hold and all operations happen, at one moment, or none',
  'a commit with a failed comparison changes nothing and returns the current versions':
    'a commit of which one comparison fails changes nothing and answers with the versions found',
  'a commit applies if all comparisons hold, including those on keys it does not write':
    'a commit of which all comparisons hold happens, also on keys it does not write',
  'a commit without operations only compares': 'a commit without operations compares only',
  'the largest commit succeeds, and a larger one is refused, stating the limit':
    'the largest commit happens, a larger one is refused, saying the limit',
  'a retried commit applies once and returns the same result':
    'a retried commit happens once and has the same answer',
  'a commit on an unchanged range applies, despite changes outside the range':
    'a commit on a range that is as it was read happens, whatever lies beside it',
  'commit: a compared range contains exactly the rows that were read':
    'commit: a range that is compared holds exactly the rows that were read',
  'a commit on a range in which a row was inserted changes nothing':
    'a commit on a range in which a row came changes nothing',
  'a commit on a range in which a row was rewritten with the same value changes nothing':
    'a commit on a range in which a row was written again with the same value changes nothing',
  'a commit on a range in which the newest row was deleted changes nothing':
    'a commit on a range in which the newest row went changes nothing',
  'a commit on a range in which an old row was deleted changes nothing':
    'a commit on a range in which an old row went changes nothing',
  'a commit on a range in which one row was deleted and another inserted changes nothing':
    'a commit on a range in which one row went and another came changes nothing',
  'a commit on an empty range applies only while it is empty':
    'a commit on an empty range happens only while it is empty',
  'an appended value is stored under the last of its numbers, and a range from any number finds it':
    'what is appended stands under the last of its numbers, and a range from any number finds it',
  'append: the store assigns numbers in commit order, without duplicates or gaps':
    'append: the store gives the numbers at the commit, in its order, each once and without a hole',
  'deleting a row, even the last one, does not reset the numbering':
    'a deleted row, the last one too, does not set the numbers back',
  'a failed commit consumes no numbers': 'a commit that does not happen takes no numbers',
  'a conditional append applies only if nothing was appended since the read':
    'a commit appends only while nothing was appended since it looked',
  'concurrent appends get each number once, and no row appears below one that a reader has read':
    'clients that append at once get every number once, and a reader learns of no row below one that it has read',
  'a retried append applies once and returns the same number':
    'a repeated append happens once and has the same number',
  'a watch sees appends as puts, in order': 'a watch sees what is appended as puts, in order',
  'watch: every change exactly once, in commit order':
    'watch: every change, in the order of its commit, once',
  'an appended row expires with its lease or time to live, and its number is not reused':
    'an appended row goes with its lease or after its time, and its number is not given again',
  'lease: its keys are deleted when it ends':
    'lease: keys written with it are gone when its holder is\nlease: its keys are gone when its holder is',
  'an append beyond the limits is refused, stating the limit':
    'an append beyond the limits is refused, saying the limit',
  'a range returns rows in byte order, with values and versions':
    'a range gives rows in the order of their bytes, with values and versions',
  'a range includes its start and excludes its end': 'a range includes its beginning and not its end',
  'a range without an end extends to the last key': 'a range without an end goes to the last key',
  'a prefix selects the keys that begin with it and no others':
    'a prefix gives the keys that begin with it and no others',
  'a limit ends a range, regardless of the page size': 'a limit ends a range, whatever the size of its pages',
  'the pages of a range come from one snapshot during concurrent writes':
    'the pages of a range are of one snapshot while writes go on',
  'range: all pages come from one snapshot': 'range: all pages are of one snapshot',
  'a range includes all writes that completed before it started':
    'a range begins with what was written before it',
  'iteration over a range can stop early': 'a range may be left before its end',
  'a range with a limit or page size of zero is refused':
    'a range with a limit or page size of nothing is refused',
  'a reverse range respects its bounds and its limit':
    'a range is read backwards within its bounds, as far as its limit',
  'the pages of a reverse range come from one snapshot during concurrent writes':
    'a range that is read backwards in pages is of one snapshot, whatever is written meanwhile',
  'a call with an already aborted signal does nothing': 'a call whose signal fired before it does nothing',
  'every call takes an AbortSignal; a write aborted after it was sent has an unknown outcome':
    'all take an AbortSignal; an aborted write is unknown once it left',
  'a write aborted in flight settles and reports a true outcome':
    'a write whose signal fires on its way ends, and its outcome is true',
  'a range aborted between rows ends': 'a range whose signal fires between its rows ends',
  'a call in flight during close settles and reports a true outcome':
    'a call in progress at the close ends, and its outcome is true',
  'concurrent transfers by commit preserve the total': 'concurrent transfers by commit keep the sum',
  'exactly one concurrent creation of a key succeeds': 'of concurrent creations of one key one succeeds',
  'the history of concurrent clients is linearizable': 'what concurrent clients see could come from one copy',
  'a watch that is left early keeps its cursor there, despite later changes':
    'a watch that is left in the middle has its cursor there, whatever has come since',
  'the changes of a commit arrive in operation order, and a watch can resume between them':
    'the changes of a commit come in the order of its operations, and a watch goes on between them',
  'an operation without effect produces no change': 'what changes nothing is no change',
  'a put of the current value produces a change': 'a put of the value that is there already is a change',
  'a watch without an end sees the keys after its start':
    'a watch without an end sees the keys after its beginning',
  'a watch resumes in another client from a cursor stored as a string':
    'a watch goes on in another client, from a cursor that was kept as text',
  'the cursor of a watch is after the last delivered change':
    'the cursor of a watch is after what was handed over',
  'watchers see the same changes in the same order while clients write, even if they keep reconnecting':
    'watchers see the same changes in the same order while clients write, also when they keep going away',
  'cursor: it follows every write that completed before the call':
    'cursor: everything that finished before the call began lies before it',
  'a cursor follows the writes acknowledged to another client':
    'a cursor lies after what another client was told',
  'a slow watcher receives every change': 'a watcher that is slow gets everything',
  'many watches of one client each see their own changes': 'many watches of one client each see their own',
  'closing a watch ends its loop, even while it waits':
    'a watch that is closed ends its loop, also one that waits',
  'leaving the loop ends the watch, and the store stays usable':
    'a watch whose loop was left is over, and the store goes on',
  'a watch with an already aborted signal sees nothing': 'a watch whose signal fired before it sees nothing',
  'an invalid cursor is refused': 'a cursor that is none is refused',
  'watch: malformed arguments are refused': 'watch: what is malformed is refused',
  'the bounds of a watch are validated like those of a range':
    'the bounds of a watch are checked as those of a range',
  'a value expires after its time to live, not before, and its key is then absent':
    'a value with a time to live goes after it and not before, and its key is as new',
  'put: expires after ttlMs, never earlier': 'put: gone after ttlMs, at the earliest',
  'a put without a time to live makes the value permanent':
    'a value stays for good once it is put without a time to live',
  'a put with a time to live restarts the timer, and makes a permanent value expire':
    'a put with a time to live begins it anew, and ends one that was for good',
  'a commit puts values with a time to live, and compares expired keys as absent':
    'a commit puts values with a time to live, and compares with what has gone',
  'a watch sees an expired value as a deletion': 'a watch sees a value go by itself, as a deletion',
  'a time to live is part of the request that an idempotency key identifies':
    'a time to live is part of the request that an idempotency key names',
  'put: applied once, even if retried': 'put: applied once however often it is retried',
  'the keys of a lease exist while it is held, and are deleted on release':
    'the keys of a lease are there while it is held and gone when it was released',
  'fencing tokens increase with every grant, across clients':
    'fencing tokens grow with every grant, over clients',
  'lease: the fencing token increases with every grant': 'lease: a token grows with every grant',
  'a released lease aborts its signal, may be released again, and accepts no more keys':
    'a released lease says so by its signal, may be released again, and takes no more keys',
  'closing a store releases its leases': 'closing a store gives up its leases',
  'the keys of a dead holder expire after the time to live, not before':
    'the keys of a holder that died go after the time to live, not before',
  'the signal of a disconnected holder fires before its keys expire':
    'the signal of a holder that is cut off fires before its keys go',
  'a rewritten key follows the lease or time to live of its last write':
    'a key that is written again belongs to what it was written with last',
  'a watch sees the keys of an ended lease as deletions': 'a watch sees the keys of a lease go, as deletions',
  'a lease from another store, or combined with a time to live, is refused':
    'a lease of another store, or with a time to live beside it, is refused',
  'put: ttlMs and lease are exclusive, and the lease must be from the same store':
    'put: one of ttlMs and lease at most, a lease of the same store',
  'a commit that is retried until it gets a response applies once, despite a fault':
    'a commit that is retried until it is answered happens once, through a disturbance',
  'commit: applied once, even if retried': 'commit: applied once however often it is retried',
  'a claim is applied at most once and reports a true outcome, despite a fault':
    'a claim is applied at most once and reports a true outcome, through a disturbance',
  'a watch sees every change once and in order, despite a fault':
    'a watch sees every change once and in order, through a disturbance',
  'a held lease and its keys survive a fault':
    'a lease that is held outlives a disturbance, and so do its keys',
  'a value with a time to live expires despite a fault, and not early':
    'a value with a time to live goes through a disturbance, and not before its time',
}
