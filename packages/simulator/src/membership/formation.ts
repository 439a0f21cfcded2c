import { DnsSource, ServiceSource } from '@coterie/peer/parts';
import type { SeededRandom } from '@coterie/raft/testing';
import type { FaultFamily } from '../faults/fault-family.js';
import { DiscoveryService } from './discovery-service.js';
import type { Hosting } from './hosting.js';
import type { MembershipWorld } from './membership-world.js';
import { dnsName, SimDns } from './sim-dns.js';

/** Gives the world's peers their way to find each other. @returns its faults, if it has any */
export function setUpFormation(world: MembershipWorld, hosting: Hosting, random: SeededRandom): readonly FaultFamily[] {
  const { formation, founders: expect } = world.membership;
  world.counts.declare(['formation: static', 'formation: dns', 'formation: service']);
  world.counts.add(`formation: ${formation}`);
  if (formation === 'static') return [];
  if (formation === 'dns') {
    const dns = new SimDns(world, random);
    hosting.isProtected = (host) => dns.dependsOn(host);
    world.discoveryOf = (host, process) => ({ expect, source: new DnsSource(dnsName, dns.resolverOf(host, process)) });
    return [dns];
  }
  const service = new DiscoveryService(world, random);
  world.discoveryOf = ({ label }, process) => ({
    expect,
    source: new ServiceSource(service.clientOf(label, process), 'token'),
  });
  return [service];
}
