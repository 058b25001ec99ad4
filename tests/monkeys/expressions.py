"""Valid ValidatingAdmissionPolicy expressions, and an object that satisfies them."""

CONTAINERS = "object.spec.template.spec.containers"
TRUE = (
    f"{CONTAINERS}.all(c, c.image.startsWith('registry.example/'))",
    f"{CONTAINERS}.exists(c, c.name == 'log')",
    f"{CONTAINERS}.exists_one(c, has(c.readinessProbe))",
    f"{CONTAINERS}.map(c, c.name) == ['web', 'log']",
    f"size({CONTAINERS}.filter(c, has(c.readinessProbe))) == 1",
    "object.metadata.labels.all(key, key.size() < 9)",
    "type(object.spec.replicas) == int && type(object.metadata) == map",
    "object.?spec.?template.?hostNetwork.orValue(false) == false",
    "object.metadata.?annotations['x'].orValue('none') == 'none'",
    f"{CONTAINERS}.all(c, quantity(c.resources.requests.memory).isLessThan(quantity('2Gi')))",
    "quantity('50k').add(quantity('20k')) == quantity('70000') && sign(quantity('1').sub(2)) == -1",
    "quantity('0.5').compareTo(quantity('500m')) == 0 && quantity('2').isGreaterThan(quantity('1999m'))",
    "quantity('1Ki').asInteger() == 1024 && !quantity('1m').isInteger() && quantity('1m').asApproximateFloat() < 1.0",
    "isQuantity('1.3Gi') && !isQuantity('1,3G') && !isQuantity('200K') && !isQuantity('')",
    "[1, 2].isSorted() && [1, 2].sum() == 3 && [1, 2].min() == 1 && ['a', 'b'].max() == 'b'",
    "sets.contains([1, 2], [1]) && sets.intersects([1], [1, 2]) && !sets.equivalent([1], [1, 2])",
    "'%s has %d'.format([object.metadata.name, object.spec.replicas]) == 'web has 2'",
    "size(object.spec.replicas == 2 ? 'ab' : '') > 1.5",
)
"""Expressions that are true for ``SHOP``, as a ValidatingAdmissionPolicy may have them."""

RELEASED = (
    "sum([1, 2]) == 3 && sum([]) == 0 && sum([1, 0.5]) == 1.5",
    "min([2, 1]) == 1 && max(['a', 'b']) == 'b'",
    "max(object.spec.replicas, 1) == 2 && min(1.5, 2.5) == 1.5",
    f"sum({CONTAINERS}.map(c, 1)) == 2",
)
"""The same for what no API server knows, but rules could say from the beginning."""

SHOP = {
    "metadata": {"name": "web", "labels": {"app": "web"}},
    "spec": {
        "replicas": 2,
        "template": {
            "spec": {
                "containers": [
                    {
                        "name": "web",
                        "image": "registry.example/web:1",
                        "readinessProbe": {"tcpSocket": {"port": 80}},
                        "resources": {"requests": {"memory": "1Gi"}},
                    },
                    {
                        "name": "log",
                        "image": "registry.example/log:1",
                        "resources": {"requests": {"memory": "64Mi"}},
                    },
                ]
            }
        },
    },
}
