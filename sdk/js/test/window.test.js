// How much a consumer holds ahead, with a backlog and a simulated time.
import assert from "node:assert/strict";
import { test } from "node:test";
import { WINDOW_MAX, Window } from "../dist/window.js";

/** @param {number} [prefetch] */
function simulate(prefetch) {
  const it = { now: 0, credit: 0, queued: 0, roundTrips: 0 };
  const window = new Window(prefetch, 1 << 20,
    ({ messages }) => (it.credit += messages, true), () => it.now);
  it.credit = window.open().messages;
  /** Takes messages, and blocks for `ms` after each. */
  const work = (count = 1, ms = 0, hasInHand = false) => {
    while (count-- > 0) {
      if (it.queued === 0) {
        window.missed(1, hasInHand);
        assert.ok(it.credit > 0 && it.credit <= WINDOW_MAX);
        Object.assign(it, { queued: it.credit, credit: 0, roundTrips: it.roundTrips + 1 });
      }
      it.queued--;
      window.taken(1);
      it.now += ms;
      if (!window.isTooFull(it.queued, hasInHand)) continue;
      it.queued = it.credit = 0;
      window.ended();
    }
    return it.queued + it.credit;
  };
  return Object.assign(it, { window, work });
}

test("a worker holds at most a second of work ahead", () => {
  for (const ms of [10, 200, 999, 1500, 60000]) assert.ok(simulate().work(500, ms) * ms <= 1000);
});

test("fast consumers and batches soon have the whole window", () => {
  for (const hasInHand of [false, true]) {
    const fast = simulate();
    assert.ok(fast.work(20000, 0.001, hasInHand) >= WINDOW_MAX / 2);
    assert.ok(fast.roundTrips <= (hasInHand ? 12 : 6));
  }
});

test("a fast worker gives all back when its jobs begin to block", () => {
  const worker = simulate();
  worker.work(20000, 0.001);
  assert.equal(worker.work(2, 5000), 0);
});

test("a program that looks now and then keeps what it has asked for", () => {
  const rare = simulate();
  rare.work();
  rare.window.missed(1, true);
  while ((rare.now += 1000) < 5000) assert.ok(!rare.window.isTooFull(2, true));
});

test("an explicit prefetch and an exclusive group do not follow the pace", () => {
  assert.equal(simulate(100).work(3, 5000), 97);
  const exclusive = simulate();
  exclusive.window.becomeExclusive();
  assert.equal(exclusive.work(4, 5000), 4093);
});
