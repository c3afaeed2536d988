"""This build reads everything that earlier releases have stored: records, settings, groups, archives and tables."""

from bed import release


def test_this_build_reads_the_data_of_earlier_releases(world):
    names = release.names()
    assert names, "there is no stored data of a release"
    for name in names:
        found, expected = release.open_all(world, name), release.expected(name)
        for cluster, parts in expected.items():
            for part, entries in parts.items():
                for entry, content in entries.items():
                    now = found[cluster][part].get(entry)
                    assert now == content, f"{name}: {part} {entry} of {cluster} was {content}, and is {now}"
                assert found[cluster][part].keys() == entries.keys(), f"{name}: the numbers of {part} differ"
    return f"all of {', '.join(names)}"
