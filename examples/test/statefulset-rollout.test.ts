import { expect, test } from 'vitest';
import { readManifest, type Manifest } from '../src/kubernetes/manifest.js';
import { rollOutStatefulSet, type PodState, type RolledPods } from '../src/kubernetes/statefulset-rollout.js';

const manifest = readManifest('statefulset', [7001, 8080]);

/** Three pods in steps of time. A new one needs three steps to become ready. */
class Pods implements RolledPods {
  readonly pods = [0, 1, 2].map((ordinal) => ({ name: `shop-${ordinal}`, updated: false, stepsToReady: 0 }));
  fewestReady = 3;
  steps = 0;
  /** Called after each `list`, whose result it makes stale. */
  afterList = (): void => undefined;

  async list(): Promise<readonly PodState[]> {
    const states = this.pods.map((pod) => ({ ...pod, ready: pod.stepsToReady <= 0 }));
    this.afterList();
    return states;
  }

  replace(name: string): void {
    Object.assign(
      this.pods.find((pod) => pod.name === name)!,
      { updated: true, stepsToReady: 3 },
    );
    this.fewestReady = Math.min(this.fewestReady, this.pods.filter((pod) => pod.stepsToReady <= 0).length);
  }

  async pause(): Promise<void> {
    if (++this.steps > 10_000) throw new Error('the rollout never ends');
    for (const pod of this.pods) pod.stepsToReady--;
  }
}

async function fewestReady(prepare: (pods: Pods) => void, played: Manifest = manifest): Promise<number> {
  const pods = new Pods();
  prepare(pods);
  await rollOutStatefulSet(played, pods);
  expect(await pods.list()).toMatchObject(Array(3).fill({ ready: true, updated: true }));
  return pods.fewestReady;
}

const lowestIsDown = ({ pods }: Pods): void => void Object.assign(pods[0]!, { updated: true, stepsToReady: 20 });

test('the rollout waits while a lower pod is down', async () => {
  expect(await fewestReady(lowestIsDown)).toBe(2);
});

test("Kubernetes' own rolling update would lose the quorum while a lower pod is down", async () => {
  const spec = { ...manifest.workload.spec, updateStrategy: { type: 'RollingUpdate' } };
  expect(await fewestReady(lowestIsDown, { ...manifest, workload: { ...manifest.workload, spec } })).toBe(1);
});

test('the budget refuses an eviction if a pod has failed since the rollout last looked', async () => {
  const failsLate = (pods: Pods): void => {
    let lists = 0;
    pods.afterList = () => (++lists === 2 ? lowestIsDown(pods) : undefined);
  };
  expect(await fewestReady(failsLate)).toBe(2);
});

test('a pod that never becomes ready with the old revision is replaced first', async () => {
  expect(await fewestReady(({ pods }) => void (pods[1]!.stepsToReady = Infinity))).toBe(2);
});

test('a revision that never becomes ready stops the rollout after one pod', async () => {
  const pods = new Pods();
  pods.afterList = () => pods.pods.filter(({ updated }) => updated).forEach((pod) => (pod.stepsToReady = 3));
  await expect(rollOutStatefulSet(manifest, pods)).rejects.toThrow(/no progress/);
  expect(pods.fewestReady).toBe(2);
});
